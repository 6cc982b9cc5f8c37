//go:build e2e

package chaos

import (
	"net/url"
	"path/filepath"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// server is one that runs.
type server struct {
	*proc.Process
	url string // without a path
	// made counts the sessions that it has made; nil of a server that does not count them.
	made func() int
}

// count is how many sessions it has made, as far as it counts them.
func (s server) count() int {
	if s.made == nil {
		return 0
	}
	return s.made()
}

// brand is whose server it is.
type brand struct {
	name string
	path string
	// transport is what the clients are to use: all that it offers.
	transport string
	// start starts one on an address; on a free port, if its port is 0.
	start func(t *testing.T, listen string) server
}

// anywhere is an address with a free port.
const anywhere = "127.0.0.1:0"

var brands = []brand{
	{"Halley", "/cometd", "mixed", func(t *testing.T, listen string) server {
		if listen == anywhere {
			listen = testenv.Addr(t)
		}
		m := cloud.New(t).Comet("comet", "--listen", listen)
		return server{m.Process, "http://" + m.Listen, func() int { return int(m.Handshakes()) }}
	}},
	{"CometD in Java", "/cometd", "mixed", of(peer.JavaServer)},
	{"CometD in Node", "/cometd", "long-polling", of(peer.NodeServer)},
	{"Faye", "/bayeux", "mixed", startFaye},
}

// of starts servers of a foreign fleet.
func of(kind string) func(*testing.T, string) server {
	return func(t *testing.T, listen string) server {
		t.Helper()
		s := peer.StartServer(t, kind, kind, listen)
		return server{s.Process, s.URL, func() int { return s.Counters().Handshakes }}
	}
}

func startFaye(t *testing.T, listen string) server {
	t.Helper()
	if listen == anywhere {
		s := peer.StartFayeServer(t, 45)
		return server{s.Process, "http://" + address(t, s.URL), nil}
	}
	// One was there before it, and so its packages are.
	root, err := proc.Root()
	if err != nil {
		t.Fatal(err)
	}
	ready := make(chan string, 1)
	p := proc.Start(t, proc.Spec{
		Name: "faye", Path: "node", Dir: filepath.Join(root, "testdata", "clients", "faye"),
		Args: []string{"server.js", "--listen", listen}, OnLine: func(line string) { ready <- line },
	})
	<-ready
	return server{p, "http://" + listen, nil}
}

// address is the host and port of a URL.
func address(t *testing.T, text string) string {
	t.Helper()
	u, err := url.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return u.Host
}

// balance starts a balancer on an address before servers, and waits until it sends clients to all of them.
func balance(t *testing.T, b brand, listen string, servers ...server) *cloud.Balancer {
	t.Helper()
	var urls []string
	for _, s := range servers {
		urls = append(urls, s.url)
	}
	return cloud.New(t).StaticBalancer("balancer", urls, "--path", b.path, "--listen", listen)
}
