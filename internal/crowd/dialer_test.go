package crowd

import (
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"
	"time"
)

// A client with its own source address also sends it as X-Forwarded-For.
func TestClientsTellTheirAddress(t *testing.T) {
	type seen struct{ peer, told string }
	requests := make(chan seen, 1)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		host, _, _ := net.SplitHostPort(r.RemoteAddr)
		requests <- seen{host, r.Header.Get("X-Forwarded-For")}
		http.Error(w, "no Bayeux here", http.StatusNotFound)
	}))
	defer s.Close()
	d, err := NewDialer(t.Context(), s.URL, nil, "", 10*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	for _, transport := range []Transport{WebSocket, LongPolling} {
		for _, client := range []int{3, 300} {
			l, err := d.Open(t.Context(), transport, client, nil)
			if transport == LongPolling {
				defer l.Close()
				if err := l.Send([]byte("[]")); err != nil {
					t.Fatal(err)
				}
			} else if err == nil {
				t.Fatal("this server takes no WebSocket")
			}
			got := <-requests
			want := ""
			if d.spreadSources {
				want = localAddress(client).String()
			}
			if got.told != want || (d.spreadSources && got.peer != want) {
				t.Errorf("client %d over %s comes from %s and tells %q, want %q", client, transport, got.peer, got.told, want)
			}
		}
	}
}

func TestLocalAddresses(t *testing.T) {
	seen := map[netip.Addr]bool{}
	for i := range MaxClients {
		a := localAddress(i)
		b := a.As4()
		if !a.IsLoopback() || b[1] == 0 || b[3] == 0 || b[3] == 255 || seen[a] {
			t.Fatalf("%d: %v", i, a)
		}
		seen[a] = true
	}
}

func TestInvalidURL(t *testing.T) {
	for _, url := range []string{"", "127.0.0.1:8080/cometd", "ftp://127.0.0.1/", "http://", "http:///cometd", "%"} {
		if _, err := NewDialer(t.Context(), url, nil, "", time.Second); !errors.Is(err, ErrURL) {
			t.Errorf("%q: %v", url, err)
		}
	}
}
