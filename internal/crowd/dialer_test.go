package crowd

import (
	"errors"
	"net"
	"net/http"
	"net/netip"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// A client with its own source address also sends it as X-Forwarded-For. The sockets are real, because the
// kernel has to grant these addresses.
func TestClientsTellTheirAddress(t *testing.T) {
	type seen struct{ peer, told string }
	requests := make(chan seen, 1)
	s := testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		host, _, _ := net.SplitHostPort(r.RemoteAddr)
		requests <- seen{host, r.Header.Get("X-Forwarded-For")}
		http.Error(w, "no Bayeux here", http.StatusNotFound)
	}))
	d, err := NewDialer(testenv.Context(t), s.URL, nil, "", time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	for _, transport := range []Transport{WebSocket, LongPolling} {
		for _, client := range []int{3, 300} {
			l, err := d.Open(testenv.Context(t), transport, client, nil)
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
	var last netip.Addr
	for i := range MaxClients {
		a := localAddress(i)
		b := a.As4()
		if !a.IsLoopback() || b[1] == 0 || b[3] == 0 || b[3] == 255 || !last.Less(a) {
			t.Fatalf("client %d has %v, want a usable loopback address above %v", i, a, last)
		}
		last = a
	}
}

// A frozen client gets a small receive buffer from the kernel, and is connected all the same.
func TestFrozenClientIsConnected(t *testing.T) {
	d := dialer(t, testenv.Serve(t, &echo{status: http.StatusOK}).URL, nil, "")
	d.Frozen = 1
	l, err := d.Open(t.Context(), WebSocket, d.Frozen, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	say(t, l, "[]")
}

func TestInvalidURL(t *testing.T) {
	for _, url := range []string{"", "127.0.0.1:8080/cometd", "ftp://127.0.0.1/", "http://", "http:///cometd", "%"} {
		if _, err := NewDialer(t.Context(), url, nil, "", time.Second); !errors.Is(err, ErrURL) {
			t.Errorf("%q: %v", url, err)
		}
	}
}

func TestOnlyClientsOfALocalServerHaveOwnAddresses(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		for url, want := range map[string]bool{"http://127.0.0.1/": true, "http://192.0.2.1/": false} {
			if got := dialer(t, url, nil, "").SourceAddr(0); (got != nil) != want {
				t.Errorf("%s: got the source address %v, want one: %v", url, got, want)
			}
		}
	})
}
