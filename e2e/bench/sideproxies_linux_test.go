//go:build e2e

package bench

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"text/template"
	"time"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/rig"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// proxy is one of those that are measured.
type proxy struct {
	column string // of the table
	start  starter
	secure bool // its clients speak TLS

	hasSecureBackends bool
}

// starter starts a proxy in front of backends.
type starter func(tb testing.TB, backends []string, files tlsFiles) (p *proc.Process, addr netip.AddrPort)

// tlsFiles say on which sides a proxy speaks TLS. Each may be empty.
type tlsFiles struct {
	certificate string // with its key, for the clients
	authority   string // of the backends' certificate
}

func (f tlsFiles) urlOf(backend string) string {
	if f.authority != "" {
		return "https://" + backend
	}
	return "http://" + backend
}

const (
	ourColumn  = "balancer"
	theHAProxy = "HAProxy"
)

// proxies are the balancer, and those of the others that this machine has, with their configurations in a folder of
// testdata/bench. Another HAProxy may be named by HAPROXY, and another balancer, or other settings, by BALANCER: a path,
// and flags behind it.
func proxies(t *testing.T, folder string) []proxy {
	t.Helper()
	return proxiesWith(t, filepath.Join(folder, "haproxy.cfg"), filepath.Join(folder, "nginx.conf"))
}

// proxiesWith is proxies with these configurations. nginx is left out if it has none.
func proxiesWith(t *testing.T, haproxyConfig, nginxConfig string) []proxy {
	t.Helper()
	all := []proxy{{column: ourColumn, start: startBalancer(proc.Program(t, "balancer"))}}
	if other := strings.Fields(os.Getenv("BALANCER")); len(other) > 0 {
		all = append(all, proxy{column: "other " + ourColumn, start: startBalancer(other[0], other[1:]...)})
	}
	add := func(name, path, versionFlag, config string, args ...string) {
		out, err := exec.Command(path, versionFlag).CombinedOutput()
		version := regexp.MustCompile(`\d+\.\d+\.\d+`).Find(out)
		if err != nil || version == nil {
			t.Fatalf("%s %s: %v: %s", path, versionFlag, err, out)
		}
		all = append(all, proxy{column: name + " " + string(version), start: startOther(path, config, args...)})
	}
	if path, err := testenv.System("haproxy"); err == nil {
		add(theHAProxy, path, "-v", haproxyConfig, "-db", "-f")
	}
	if path := os.Getenv("HAPROXY"); path != "" {
		add(theHAProxy, path, "-v", haproxyConfig, "-db", "-f")
	}
	if path, err := testenv.System("nginx"); err == nil && nginxConfig != "" {
		add("nginx", path, "-v", nginxConfig, "-e", "stderr", "-c")
	}
	return all
}

// startBalancer starts a balancer with more flags than it needs.
func startBalancer(path string, more ...string) starter {
	return func(tb testing.TB, backends []string, files tlsFiles) (*proc.Process, netip.AddrPort) {
		tb.Helper()
		ports := filepath.Join(tb.TempDir(), "ports")
		var urls []string
		for _, backend := range backends {
			urls = append(urls, files.urlOf(backend))
		}
		args := []string{"serve", "--name", "bench", "--listen", testenv.Addr(tb), "--comets", strings.Join(urls, ","), "--port-file", ports}
		if files.certificate != "" {
			args = append(args, "--tls-cert", files.certificate, "--tls-key", files.certificate)
		}
		if files.authority != "" {
			args = append(args, "--comet-ca", files.authority)
		}
		p := proc.Start(tb, proc.Spec{
			Name: "balancer", Path: path, Env: []string{"GOMAXPROCS=2"},
			Args: append(args, more...),
		})
		return p, netip.MustParseAddrPort(p.Ports(ports)["listen"])
	}
}

// startOther starts a program with its configuration of testdata/bench.
func startOther(path, config string, args ...string) starter {
	return func(tb testing.TB, backends []string, files tlsFiles) (*proc.Process, netip.AddrPort) {
		tb.Helper()
		root, err := proc.Root()
		if err != nil {
			tb.Fatal(err)
		}
		form, err := template.ParseFiles(filepath.Join(root, "testdata", "bench", config))
		if err != nil {
			tb.Fatal(err)
		}
		dir := tb.TempDir()
		addr := testenv.Addr(tb)
		file, err := os.Create(filepath.Join(dir, filepath.Base(config)))
		if err != nil {
			tb.Fatal(err)
		}
		err = form.Execute(file, map[string]any{"Listen": addr, "Dir": dir, "Certificate": files.certificate, "Authority": files.authority, "Backends": backends})
		if err != nil {
			tb.Fatal(err)
		}
		if err := file.Close(); err != nil {
			tb.Fatal(err)
		}
		p := proc.Start(tb, proc.Spec{Name: filepath.Base(path), Path: path, Args: append(append([]string{}, args...), file.Name())})
		proc.Until(tb, proc.Patience, path+" listens", func() error {
			if p.Ended() {
				tb.Fatalf("%s ended: %s", path, p.Log())
			}
			conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(context.Background(), "tcp", addr)
			if err != nil {
				return err
			}
			return conn.Close()
		})
		return p, netip.MustParseAddrPort(addr)
	}
}

// backend is a process that answers.
type backend struct {
	*proc.Process
	addr string
	said chan string // its lines after the first
}

// The lines with which a backend answers.
var (
	answeredLine = regexp.MustCompile(`^answered (\d+)$`)
	countLine    = regexp.MustCompile(`^held (\d+) tunnels (\d+)$`)
)

func startBackends(tb testing.TB) []*backend {
	tb.Helper()
	var all []*backend
	for i := range 2 {
		b := &backend{said: make(chan string, 16)}
		var once sync.Once
		first := make(chan string, 1)
		b.Process = proc.Start(tb, proc.Spec{Name: fmt.Sprintf("backend%d", i), Path: proc.Program(tb, "backend"), OnLine: func(line string) {
			isFirst := false
			once.Do(func() { first <- line; isFirst = true })
			if !isFirst {
				b.said <- line
			}
		}})
		select {
		case b.addr = <-first:
		case <-time.After(proc.Patience):
			tb.Fatal("a backend has no address")
		}
		all = append(all, b)
	}
	return all
}

// ask sends a command and returns the numbers of the answer.
func (b *backend) ask(command string, answer *regexp.Regexp) (numbers []int, err error) {
	if err := b.Send(command); err != nil {
		return nil, err
	}
	select {
	case line := <-b.said:
		found := answer.FindStringSubmatch(line)
		if found == nil {
			return nil, fmt.Errorf("%s: backend says %q", command, line)
		}
		for _, n := range found[1:] {
			var number int
			fmt.Sscan(n, &number)
			numbers = append(numbers, number)
		}
		return numbers, nil
	case <-time.After(proc.Patience):
		return nil, fmt.Errorf("%s: no answer from the backend", command)
	}
}

// certificate makes one, and its key, in one file.
func certificate(tb testing.TB) string {
	tb.Helper()
	authority := tlstest.New(tb)
	cert, key := authority.Pair(tb, tb.TempDir(), time.Now().Add(time.Hour))
	if err := os.Symlink(authority.File, authorityOf(cert)); err != nil {
		tb.Fatal(err)
	}
	text, err := os.ReadFile(cert)
	if err != nil {
		tb.Fatal(err)
	}
	private, err := os.ReadFile(key)
	if err != nil {
		tb.Fatal(err)
	}
	if err := os.WriteFile(cert, append(text, private...), 0o600); err != nil {
		tb.Fatal(err)
	}
	return cert
}

// authorityOf returns the file with the authority that has signed a certificate.
func authorityOf(certificate string) string {
	return filepath.Join(filepath.Dir(certificate), "authority.pem")
}

// stage is a proxy with backends behind it.
type stage struct {
	tb       testing.TB
	tls      *rig.TLS // nil: the clients speak none
	proxy    *proc.Process
	addr     netip.AddrPort
	backends []*backend
	cookies  []string // of clients, evenly for both backends
}

// setUp starts everything, and waits until both backends answer through the proxy.
func setUp(tb testing.TB, p proxy) *stage {
	tb.Helper()
	s := &stage{tb: tb, backends: startBackends(tb)}
	var addrs []string
	for _, b := range s.backends {
		addrs = append(addrs, b.addr)
	}
	var files tlsFiles
	if p.secure {
		files.certificate, s.tls = certificate(tb), &rig.TLS{}
	}
	if p.hasSecureBackends {
		addrs, files.authority = offerTLS(tb, addrs)
	}
	for i := range 16_384 {
		s.cookies = append(s.cookies, sticky.NewCookie(sticky.NameTag(files.urlOf(addrs[i%len(addrs)]))))
	}
	s.proxy, s.addr = p.start(tb, addrs, files)
	proc.Until(tb, proc.Patience, p.column+" answers", func() error {
		c, err := s.connect(8)
		if err != nil {
			return err
		}
		defer c.Close()
		_, err = c.Closed(s.publishes(), 32, proc.Patience)
		return err
	})
	return s
}

// close ends everything, so that the next to be measured is alone.
func (s *stage) close() {
	s.proxy.Stop(proc.Patience)
	for _, b := range s.backends {
		b.Kill()
	}
}

func (s *stage) publishes() [][]byte { return requests(s.cookies, rig.Publish) }
func (s *stage) connects() [][]byte  { return requests(s.cookies, rig.Connect) }

func requests(cookies []string, of func(string) []byte) [][]byte {
	all := make([][]byte, len(cookies))
	for i, c := range cookies {
		all[i] = of(c)
	}
	return all
}

func (s *stage) connect(n int) (*rig.Client, error) {
	if s.tls != nil {
		return rig.DialTLS(s.addr, 0, n, s.tls)
	}
	return rig.Dial(s.addr, 0, n)
}

func (s *stage) dial(n int) *rig.Client {
	s.tb.Helper()
	c, err := s.connect(n)
	if err != nil {
		s.tb.Fatal(err)
	}
	s.tb.Cleanup(c.Close)
	return c
}

func (s *stage) usage() rig.Usage {
	s.tb.Helper()
	u, err := rig.UsageOf(s.proxy.PID())
	if err != nil {
		s.tb.Fatal(err)
	}
	return u
}
