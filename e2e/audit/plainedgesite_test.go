//go:build e2e

package audit

import (
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"text/template"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// edgeSite has nginx in front of a balancer, which gossips with the comets.
type edgeSite struct {
	*plainCluster
	balancer            *cloud.Balancer
	balancerAddr, nginx string
}

func startEdgeSite(t *testing.T, comets int) *edgeSite {
	testenv.Need(t, "nginx")
	s := &edgeSite{plainCluster: &plainCluster{Cloud: cloud.New(t), t: t}, balancerAddr: testenv.Addr(t), nginx: testenv.Addr(t)}
	s.APIToken = strings.Repeat("t", 40)
	for i := range comets {
		m := &plainComet{name: fmt.Sprint("comet", i+1), addr: testenv.Addr(t)}
		m.launch = func() *cloud.Comet {
			// No session may expire, however long a client or the balancer takes to return.
			return s.Comet(m.name, "--listen", m.addr, "--max-interval", "2m")
		}
		m.start()
		s.comets = append(s.comets, m)
	}
	s.startBalancer()
	s.startNginx()
	return s
}

func (s *edgeSite) startBalancer() {
	s.balancer = s.Balancer("balancer", "--listen", s.balancerAddr, "--trusted-proxies", "127.0.0.1")
	s.balancer.EndProbeSession()
}

func (s *edgeSite) startNginx() {
	program, err := testenv.System("nginx")
	if err != nil {
		s.t.Fatal(err)
	}
	var config strings.Builder
	form := template.Must(template.ParseFiles("../../testdata/clients/audit/nginx.conf"))
	if err := form.Execute(&config, map[string]string{"Listen": s.nginx, "Balancer": s.balancerAddr}); err != nil {
		s.t.Fatal(err)
	}
	file := s.File("nginx.conf", config.String())
	proc.Start(s.t, proc.Spec{Name: "nginx", Path: program, Args: []string{"-p", filepath.Dir(file), "-e", "stderr", "-c", file}})
	proc.Until(s.t, proc.Patience, "nginx listens", func() error {
		conn, err := net.Dial("tcp", s.nginx)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

// restartComets stops and starts one comet after the other, so each session moves. The publishes go to the other meanwhile.
func (s *edgeSite) restartComets() {
	for _, m := range s.comets {
		func() {
			m.publishing.Lock()
			defer m.publishing.Unlock()
			s.stop(m.process.Process)
			m.start()
			s.awaitLinks()
		}()
		s.balancer.Takes(m.name)
	}
}

// restartBalancer has no handover, so nginx answers with errors until the new balancer listens.
func (s *edgeSite) restartBalancer() {
	s.stop(s.balancer.Process)
	s.startBalancer()
}

func (s *edgeSite) stop(p *proc.Process) {
	if status := p.Stop(*patience); status != 0 {
		s.t.Errorf("%s has stopped with status %d, want 0", p.Name, status)
	}
}
