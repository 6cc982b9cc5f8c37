package balancer

import (
	"bufio"
	"crypto/tls"
	"crypto/x509/pkix"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/balancer/settings"
	"github.com/halleycomet/halley/internal/test/dnstest"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

// With a name server, requests reach the comets behind a name with their original Host, and none fails when the records
// change.
func TestNameServerAndRequests(t *testing.T) {
	t.Parallel()
	testenv.NeedLinux(t, testenv.LoopbackRange)
	n := dnstest.NewServer(t)
	hosts := make(chan string, 1000)
	a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
		hosts <- r.Host
		answerOK(w, r)
	})
	_, port, _ := net.SplitHostPort(a.addr)
	other := newFakeCometAt(t, "b", "127.0.0.2:"+port, answerOK)
	n.SetZone(t, "comets.example. 0 A 127.0.0.1")
	cfg := quickConfig()
	cfg.Comets = []string{"dns://comets.example:" + port}
	cfg.Discovery = settings.Discovery{DNSServer: n.Addr, DNSInterval: 20 * time.Millisecond}
	b := runBalancer(t, cfg, nil)
	b.until("a is healthy", func() bool { return b.has(a) && b.comet(a).Is(lifecycle.Healthy) })
	if got := b.post(handshakeBody, "Host: www.example").one(t); got.failed() {
		t.Errorf("%+v", got)
	}
	if h := <-hosts; h != "www.example" {
		t.Errorf("the comet saw the host %q", h)
	}
	n.SetZone(t, "comets.example. 0 A 127.0.0.1", "comets.example. 0 A 127.0.0.2")
	b.until("b is healthy", func() bool { return b.has(other) && b.comet(other).Is(lifecycle.Healthy) })
	n.SetZone(t, "comets.example. 0 A 127.0.0.2")
	for i := 0; !b.comet(a).Is(lifecycle.Draining); i++ {
		if got := b.post(handshakeBody); got.status != 200 || got.one(t).failed() {
			t.Fatalf("%d %s", got.status, got.body)
		}
	}
	b.untilState(a, lifecycle.Draining) // also waits for the fleet to publish the change
	before := other.requests()
	for i := range 20 {
		if got := b.post(fmt.Sprintf(`[{"id":"%d","channel":"/meta/handshake"}]`, i)); got.one(t).failed() {
			t.Errorf("%s", got.body)
		}
	}
	if n := other.requests() - before; n != 20 {
		t.Errorf("%d of 20 handshakes came to the comet that is left", n)
	}
}

// The name server needs real sockets.
func TestStatusWarnsOfANameWhoseAddressesAreDead(t *testing.T) {
	t.Parallel()
	n := dnstest.NewServer(t)
	n.SetZone(t, "comets.example. 0 A 127.0.0.1")
	_, port, _ := net.SplitHostPort(testenv.Addr(t))
	name := "dns://comets.example:" + port
	cfg := quickConfig()
	cfg.Comets, cfg.Discovery.DNSServer = []string{name}, n.Addr
	b := runBalancer(t, cfg, nil)
	b.until("the server is down", func() bool { all := b.Comets(); return len(all) == 1 && all[0].State == Down.String() })
	got, want := strings.Join(b.Comets()[0].Warnings, "\n"), "every address that DNS returns for "+name+" is dead"
	if !strings.Contains(got, want) || !strings.Contains(got, "DNS cache") {
		t.Errorf("got the warnings %q, want %q and the DNS cache as a cause", got, want)
	}
}

// The certificate of a comet that was found by its name is to be for that name.
func TestNamesOverTLS(t *testing.T) {
	t.Parallel()
	n := dnstest.NewServer(t)
	n.SetZone(t, "comets.example. 0 A 127.0.0.1", "others.example. 0 A 127.0.0.1")
	authority := tlstest.New(t)
	cert, key := authority.Named(t, t.TempDir(), "comet", pkix.Name{CommonName: "comets.example"}, time.Now().Add(time.Hour), "comets.example")
	pair, err := tls.LoadX509KeyPair(cert, key)
	if err != nil {
		t.Fatal(err)
	}
	a := newSecureComet(t, "a", &tls.Config{Certificates: []tls.Certificate{pair}}, answerOK)
	_, port, _ := net.SplitHostPort(a.addr)
	for name, want := range map[string]lifecycle.State{"comets.example": lifecycle.Healthy, "others.example": lifecycle.Down} {
		cfg := quickConfig()
		cfg.CometTLS.CAFile = authority.File
		cfg.Comets, cfg.Discovery.DNSServer = []string{"dns+https://" + name + ":" + port}, n.Addr
		b := runBalancer(t, cfg, nil)
		b.untilState(a, want)
		if got := b.post(handshakeBody).one(t); got.failed() != (want == lifecycle.Down) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

// The file is read at the start, and again when it changes; a broken one changes
// nothing.
func TestCometsFileIsFollowed(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		v := newVirtualNet(t)
		path := filepath.Join(t.TempDir(), "comets")
		write := func(text string) {
			t.Helper()
			if err := os.WriteFile(path+".new", []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			if err := os.Rename(path+".new", path); err != nil {
				t.Fatal(err)
			}
		}
		write("nowhere\n")
		cfg := DefaultConfig()
		cfg.Discovery.CometsFile = path
		if _, err := New(cfg, nil); err == nil || !strings.Contains(err.Error(), "comets-file: "+path) || !strings.Contains(err.Error(), "line 1") {
			t.Errorf("a broken file at the start: %v", err)
		}
		a, z := v.comet("a", answerOK), v.comet("z", answerOK)
		write("http://" + a.addr + "\n")
		core, logs := observer.New(zap.InfoLevel)
		cfg.Log = zap.New(core)
		b, conn := v.run(cfg, nil)
		io.WriteString(conn, rawRequest(handshakeBody))
		httpAnswer(t, bufio.NewReader(conn))
		if a.requests() != 1 {
			t.Error("not sent to the comet of the file")
		}
		write("- url: http://" + z.addr + "\n  weight: 2\n")
		b.until("z is there", func() bool { return b.has(z) && b.comet(z).Is(lifecycle.Healthy) && b.comet(a).Is(lifecycle.Draining) })
		if w := b.comet(z).Weight(); w != 2 {
			t.Errorf("weight %d", w)
		}
		write("nowhere\n")
		b.until("the mistake is logged", func() bool { return logs.FilterMessageSnippet("reload failed").Len() == 1 })
		if failed := b.scrape("list_reloads_total", "result=failed"); failed != 1 || !b.comet(z).Is(lifecycle.Healthy) {
			t.Errorf("%v failures, z is %s", failed, b.comet(z).State())
		}
		write("http://" + a.addr + "\nhttp://" + z.addr + "\n")
		b.until("a is back", func() bool { return b.comet(a).Is(lifecycle.Healthy) && b.comet(z).Weight() == 1 })
	})
}

func TestChecksShareOneHTTPSession(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		v := newVirtualNet(t)
		var sessions, expired atomic.Int32
		a := v.comet("a", func(w http.ResponseWriter, r *http.Request) {
			switch r.Header.Get("Cookie") {
			case "":
				w.Header().Set("Set-Cookie", fmt.Sprint("sid=", sessions.Add(1)))
			case fmt.Sprint("sid=", expired.Load()):
				w.WriteHeader(http.StatusBadRequest)
			}
		})
		cfg := DefaultConfig()
		cfg.Comets, cfg.Check = []string{a.url()}, healthcheck.HTTP
		r, _ := v.run(cfg, nil)
		time.Sleep(10 * time.Second)
		expired.Store(1)
		time.Sleep(10 * time.Second)
		if got := sessions.Load(); got != 2 || !r.comet(a).Is(Healthy) {
			t.Errorf("%d sessions at a server that is %v, want 2 at a healthy one", got, r.comet(a).State())
		}
	})
}
