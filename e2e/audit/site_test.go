//go:build e2e

package audit

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/cut"
	"github.com/halleycomet/halley/e2e/internal/judge"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const (
	// Sessions end sooner than by default, so that short faults end them.
	holdTime, maxInterval = 2 * time.Second, 4 * time.Second
	// maxNetworkDelay is how long clients wait for a reply.
	maxNetworkDelay = 4 * time.Second

	rules = `rules:
  - {channel: /orders/**, ask: [subscribe], who: anyone}
  - {channel: /chat/*, allow: [subscribe], who: anyone}
  - {channel: /quiet/*, allow: [subscribe], who: anyone}
  - {channel: /news/*, allow: [subscribe], who: anyone}
  - {channel: /**, allow: [publish], who: anyone}
`
)

// site is the cloud. Its connections go through proxies, except for gossip and those to the backend.
type site struct {
	*cloud.Cloud
	t            *testing.T
	nodes        []*server
	comets       []*server
	balancer     *server
	backendFails atomic.Bool
}

// server is a process that comes back under its name and address.
type server struct {
	name, addr string
	launch     func() *proc.Process
	process    *proc.Process
	dir        string       // of a node of the store
	storeFlags []string     // of a comet
	front      []*cut.Proxy // from those whom it serves
	back       []*cut.Proxy // to and from the nodes of the store; of the balancer, to the comets
}

func (s *server) String() string { return s.name }
func (s *server) start()         { s.process = s.launch() }
func (s *server) kill()          { s.process.Kill() }
func (s *server) freeze()        { s.process.Signal(syscall.SIGSTOP) }
func (s *server) thaw()          { s.process.Signal(syscall.SIGCONT) }

// newSite starts only the store.
func newSite(t *testing.T, storeNodes int) *site {
	s := &site{Cloud: cloud.New(t), t: t}
	s.APIToken = strings.Repeat("t", 40)
	s.BackendSecret = "whsec_" + base64.StdEncoding.EncodeToString([]byte(s.Secret))
	s.startStore(storeNodes)
	return s
}

// startServers starts all but the store, and returns when each comet can read that.
func (s *site) startServers() {
	s.startComets()
	s.startBalancer()
	for _, m := range s.comets {
		proc.Until(s.t, *patience, m.name+" reads the store", func() error {
			return s.callAPI(s.t.Context(), m.addr, "history?channel=/**&limit=1", "", "", new(any))
		})
	}
}

// link returns an address at which one server reaches another.
func (s *site) link(from, to *server) string {
	p := cut.New(s.t, to.addr)
	from.back, to.front = append(from.back, p), append(to.front, p)
	return p.Addr()
}

// startStore starts a new store of one node or three.
func (s *site) startStore(size int) {
	ports := map[*server]string{}
	s.nodes = nil
	for i := range size {
		n := &server{name: fmt.Sprint("store", i+1, "of", size), addr: testenv.Addr(s.t), dir: s.t.TempDir()}
		s.nodes, ports[n] = append(s.nodes, n), testenv.Port(s.t)
	}
	for _, n := range s.nodes {
		// A node tells the others its own entry. It does not listen at this host, so they find no way around the proxies.
		list := []string{n.name + "=127.0.0.2:" + ports[n]}
		for _, other := range s.nodes {
			if other != n {
				p := cut.New(s.t, "127.0.0.1:"+ports[other])
				n.back, other.back = append(n.back, p), append(other.back, p)
				list = append(list, other.name+"="+p.Addr())
			}
		}
		if size == 1 {
			list = nil
		}
		spec := proc.Spec{Name: n.name, Path: proc.Program(s.t, "comet"), Env: s.Env(), Args: []string{
			"store", "--listen", n.addr, "--store-dir", n.dir, "--name", n.name, "--store-nodes", strings.Join(list, ","),
		}}
		n.launch = func() *proc.Process { return proc.Start(s.t, spec) }
		n.start()
	}
}

func (s *site) storeFlags(m *server) []string {
	var urls []string
	for _, n := range s.nodes {
		urls = append(urls, "nats://"+s.link(m, n))
	}
	return []string{"--durable-channels", "/orders/**,/chat/*,/quiet/*,/news/*,/old/*", "--store", strings.Join(urls, ",")}
}

func (s *site) startComets() {
	backend := testenv.Serve(s.t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if s.backendFails.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		io.WriteString(w, `{"allow":true}`)
	}))
	rulesFile := s.File("rules.yaml", rules)
	gossip := []string{testenv.Addr(s.t), testenv.Addr(s.t), testenv.Addr(s.t)}
	for i := range gossip {
		m := &server{name: fmt.Sprint("comet", i+1), addr: testenv.Addr(s.t)}
		m.front = []*cut.Proxy{cut.New(s.t, m.addr)}
		m.storeFlags = s.storeFlags(m)
		flags := []string{"--listen", m.addr, "--url", "http://" + m.front[0].Addr() + cloud.Path,
			"--gossip", gossip[i], "--join", strings.Join(gossip, ","), "--origins", "*",
			"--timeout", holdTime.String(), "--max-interval", maxInterval.String(),
			"--rules-file", rulesFile, "--backend-url", backend.URL,
			"--ws-enable-extension-permessage-deflate=false"} // some faults wait for a certain reply
		m.launch = func() *proc.Process { return s.StartingComet(m.name, slices.Concat(m.storeFlags, flags)...).Process }
		m.start()
		s.comets = append(s.comets, m)
	}
}

func (s *site) startBalancer() {
	b := &server{name: "balancer", addr: testenv.Addr(s.t)}
	var urls []string
	for _, m := range s.comets {
		urls = append(urls, "http://"+s.link(b, m))
	}
	b.launch = func() *proc.Process {
		return s.StartingStaticBalancer(b.name, urls, "--listen", b.addr, "--origins", "*").Process
	}
	b.start()
	s.balancer = b
}

// startWitness returns the address of a new comet, which knows the log only from the store.
func (s *site) startWitness() string {
	return s.Comet("witness", append(s.storeFlags(&server{}), "--gossip=", "--join=")...).Listen
}

func (s *site) readLog(addr string) (log []judge.Record, err error) {
	for after := ""; ; {
		var page struct {
			Messages []struct {
				Position      uint64
				Channel, Data string
			}
			Next uint64
			More bool
		}
		if err := s.callAPI(s.t.Context(), addr, "history?channel=/**&limit=1000"+after, "", "", &page); err != nil {
			return nil, err
		}
		for _, m := range page.Messages {
			log = append(log, judge.Record{Position: m.Position, Channel: m.Channel, ID: m.Data})
		}
		if !page.More {
			return log, nil
		}
		after = fmt.Sprint("&after=", page.Next)
	}
}

// callAPI sends a GET, or a POST with an idempotency key if there is a body.
func (s *site) callAPI(ctx context.Context, addr, path, key, body string, answer any) error {
	ctx, cancel := context.WithTimeout(ctx, maxNetworkDelay)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/halley/v1/"+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+s.APIToken)
	if body != "" {
		req.Method = http.MethodPost
		req.Header.Set("Idempotency-Key", key)
	}
	text, err := fetch(req)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, answer)
}

func fetch(req *http.Request) ([]byte, error) {
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if res.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s", res.Status, text)
	}
	return text, err
}
