//go:build e2e && full

package combinations

import (
	"net"
	"path/filepath"
	"strings"
	"testing"
	"text/template"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// site is what a row describes: three servers, a balancer, and perhaps nginx.
type site struct {
	row
	t        *testing.T
	cloud    *cloud.Cloud
	servers  []*server
	balancer *cloud.Balancer
	// flags are the same for each balancer, so that the next one takes over from the last.
	flags []string
	// origin is where the users go.
	origin string
}

func startSite(t *testing.T, r row) *site {
	s := &site{row: r, t: t, cloud: cloud.New(t)}
	s.cloud.APIToken = strings.Repeat("t", 32)
	s.startServers()

	listen := testenv.Addr(t)
	s.flags = []string{"--listen", listen, "--admin", testenv.Addr(t), "--handover-socket", testenv.SocketPath(t)}
	if r.routing == byAddress {
		s.flags = append(s.flags, "--keys", "ip")
	}
	if r.front == nginx {
		s.flags = append(s.flags, "--trusted-proxies", "127.0.0.1")
		listen = s.startNginx(listen)
	}
	s.origin = "http://" + listen
	s.startBalancer()
	return s
}

func (s *site) startBalancer() {
	if s.server == comets {
		s.balancer = s.cloud.Balancer("balancer", s.flags...)
		return
	}
	var list []string
	for _, one := range s.servers {
		list = append(list, one.id())
	}
	s.balancer = s.cloud.StaticBalancer("balancer", list, s.flags...)
}

// startNginx returns the address of an nginx that forwards to the balancer.
func (s *site) startNginx(balancer string) (listen string) {
	testenv.Need(s.t, "nginx")
	program, err := testenv.System("nginx")
	s.must(err)
	form, err := template.ParseFiles("../../testdata/clients/combinations/nginx.conf")
	s.must(err)
	listen = testenv.Addr(s.t)
	var config strings.Builder
	s.must(form.Execute(&config, map[string]string{"Listen": listen, "Balancer": balancer}))
	file := s.cloud.File("nginx.conf", config.String())
	proc.Start(s.t, proc.Spec{Name: nginx, Path: program, Args: []string{"-p", filepath.Dir(file), "-e", "stderr", "-c", file}})
	proc.Until(s.t, proc.Patience, "nginx listens", func() error {
		conn, err := net.Dial("tcp", listen)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return listen
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}
