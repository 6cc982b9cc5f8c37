package balancer

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestResolveCometName(t *testing.T) {
	comets := []CometStatus{
		{Name: "go-1", URL: "http://10.0.0.1:8081/cometd", Tag: "Abcdefg1"},
		{Name: "go-1", URL: "http://10.0.0.1:8082/cometd", Tag: "Abcdefg2"}, // its next incarnation
		{Name: "http://10.0.0.7:8080", URL: "http://10.0.0.7:8080", Label: "java-1"},
		{Name: "http://10.0.0.8:8080", URL: "http://10.0.0.8:8080", Label: "8443"},
		{Name: "https://java.example:8443", URL: "https://java.example:8443"},
		{Name: "http://[::1]:9000", URL: "http://[::1]:9000"},
	}
	const several = "the name matches several comets: "
	for called, want := range map[string]string{
		"go-1":                        "go-1",
		"Abcdefg2":                    "go-1",
		"10.0.0.1":                    "go-1",
		"http://10.0.0.1:8082/cometd": "go-1",
		"java-1":                      "http://10.0.0.7:8080",
		"Java-1":                      "http://10.0.0.7:8080",
		"10.0.0.7":                    "http://10.0.0.7:8080",
		"10.0.0.7:8080":               "http://10.0.0.7:8080",
		"HTTP://10.0.0.7:8080/":       "http://10.0.0.7:8080",
		"8443":                        "http://10.0.0.8:8080", // its name goes before the port of another
		":8443":                       "https://java.example:8443",
		"wss://Java.example:8443":     "https://java.example:8443",
		"JAVA.example":                "https://java.example:8443",
		"::1":                         "http://[::1]:9000",
		"[::1]":                       "http://[::1]:9000",
		"[::1]:9000":                  "http://[::1]:9000",
		"8080":                        several + "java-1, 8443",
		"":                            "",
		"go-2":                        "go-2",
		"http://Elsewhere":            "http://elsewhere:80",
	} {
		got, err := resolveCometName(comets, called)
		if said, ambiguous := strings.CutPrefix(want, several); ambiguous {
			if !errors.Is(err, errSeveralComets) || !strings.HasSuffix(err.Error(), said) {
				t.Errorf("%q: %q, %v; want %s", called, got, err, want)
			}
			continue
		}
		if err != nil || got != want {
			t.Errorf("%q: %q, %v; want %q", called, got, err, want)
		}
	}
}

// The error for an unknown name lists the known comets, up to a limit.
func TestNoSuchComet(t *testing.T) {
	for _, c := range []struct {
		comets int
		want   string
	}{
		{2, ErrNoSuchComet.Error() + "; known comets: java-10, java-11"},
		{10, "java-18, java-19"},
		{13, "java-18, java-19, 3 more"},
	} {
		var comets []CometStatus
		for i := range c.comets {
			comets = append(comets, CometStatus{Name: fmt.Sprintf("http://c%02d:80", i), Label: fmt.Sprintf("java-%d", i+10)})
		}
		if err := noSuchComet(comets); !errors.Is(err, ErrNoSuchComet) || !strings.HasSuffix(err.Error(), c.want) {
			t.Errorf("%d comets: %v, want %s", c.comets, err, c.want)
		}
	}
}

// The status tells what a comet is used for.
func TestStatusOfUse(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newGatedComet(t, "a")
		held := a.handler.Load()
		a.serve(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Upgrade") != "" {
				echoSocket(w, r)
				return
			}
			(*held)(w, r)
		})
		cfg := quickConfig()
		cfg.Limits.Comet.MaxWaiting, cfg.Limits.QueueTime = 1, time.Minute
		b := runBalancer(t, cfg, gossipOf(a.fakeComet))
		session := a.clientID()
		conn := b.dial("/cometd")
		if err := echoes(conn, "hello"); err != nil {
			t.Fatal(err)
		}
		var wg sync.WaitGroup
		for _, body := range []string{connectBody("1", session), publishBody("2", session), publishBody("3", session), publishBody("4", session)} {
			wg.Go(func() { b.post(body) })
		}
		b.until("the status tells so", func() bool {
			s := b.Comets()[0]
			return s.Held == 1 && s.Tunnels == 1 && s.Queue == 2 && s.Connections == 3
		})
		for range 4 {
			<-a.came
			a.answer <- struct{}{}
		}
		wg.Wait()
		conn.Close()
		b.until("the status tells so", func() bool {
			s := b.Comets()[0]
			return s.Held == 0 && s.Tunnels == 0 && s.Queue == 0
		})
	})
}
