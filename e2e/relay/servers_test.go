//go:build e2e

package relay

import (
	"bytes"
	"net"
	"os"
	"path/filepath"
	"testing"
	"text/template"
	"time"

	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

const (
	jetty  = "jetty"
	tomcat = "tomcat"
	node   = "node"
	nginx  = "nginx"
)

const sources = "../../testdata/clients/relay"

// server is a real server with the application of testdata/clients/relay.
type server struct {
	*receipts
	name      string
	listeners []listener
	// front is the process that has the listeners. It is also the application, unless it is nginx.
	front       *proc.Process
	application *proc.Process

	folder   string
	caFile   string
	certFile string
	keyFile  string
}

// listener is an address at which a server speaks only one version of TLS, or none.
type listener struct {
	Addr string
	TLS  string
}

func startServer(t *testing.T, name string) *server {
	s := &server{receipts: newReceipts(), name: name, folder: t.TempDir()}
	s.writeFiles(t)
	switch name {
	case jetty, tomcat:
		s.startApplication(t, peer.RelayServlet(t, name))
	case node:
		s.startNode(t)
	case nginx:
		testenv.Need(t, "nginx")
		s.startNode(t)
		s.startNginx(t)
	}
	return s
}

func (s *server) writeFiles(t *testing.T) {
	authority := tlstest.New(t)
	s.caFile = authority.File
	s.certFile, s.keyFile = authority.Pair(t, s.folder, time.Now().Add(time.Hour))
	must(t, os.WriteFile(filepath.Join(s.folder, "page.html"), []byte(page), 0o600))
}

func (s *server) startNode(t *testing.T) {
	testenv.Need(t, "node")
	s.startApplication(t, proc.Spec{Name: node, Path: "node", Dir: sources, Args: []string{"server.mjs"}})
}

func (s *server) startApplication(t *testing.T, spec proc.Spec) {
	s.listeners = reserveListeners(t)
	spec.OnLine = s.record
	spec.Args = append(spec.Args, s.folder)
	for _, l := range s.listeners {
		_, port, _ := net.SplitHostPort(l.Addr)
		spec.Args = append(spec.Args, port)
	}
	s.application = proc.Start(t, spec)
	s.front = s.application
	s.awaitListeners(t)
}

// startNginx puts nginx in front of the running application.
func (s *server) startNginx(t *testing.T) {
	application := s.listeners[0].Addr
	s.listeners = reserveListeners(t)
	form, err := template.ParseFiles(filepath.Join(sources, "nginx.conf"))
	must(t, err)
	var config bytes.Buffer
	must(t, form.Execute(&config, map[string]any{"Application": application, "Listeners": s.listeners}))
	must(t, os.WriteFile(filepath.Join(s.folder, "nginx.conf"), config.Bytes(), 0o600))
	program, err := testenv.System("nginx")
	must(t, err)
	s.front = proc.Start(t, proc.Spec{Name: nginx, Path: program, Args: []string{"-p", s.folder, "-e", "stderr", "-c", "nginx.conf"}})
	s.awaitListeners(t)
}

func reserveListeners(t *testing.T) []listener {
	return []listener{{Addr: testenv.Addr(t)}, {Addr: testenv.Addr(t), TLS: "TLSv1.2"}, {Addr: testenv.Addr(t), TLS: "TLSv1.3"}}
}

func (s *server) awaitListeners(t *testing.T) {
	for _, l := range s.listeners {
		proc.Until(t, proc.Patience, s.front.Name+" listens", func() error {
			conn, err := net.Dial("tcp", l.Addr)
			if err != nil {
				return err
			}
			return conn.Close()
		})
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
