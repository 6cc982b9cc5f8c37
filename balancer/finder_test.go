package balancer

import (
	"crypto/tls"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/internal/dnstest"
	"github.com/halleycomet/halley/internal/tlstest"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

// The file is read at the start, and again when it changes; a broken one changes
// nothing.
func TestCometsFile(t *testing.T) {
	t.Parallel()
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
	cfg := quick()
	cfg.Discovery.CometsFile = path
	if _, err := New(cfg, nil); err == nil || !strings.Contains(err.Error(), "comets-file: "+path) || !strings.Contains(err.Error(), "line 1") {
		t.Errorf("a broken file at the start: %v", err)
	}
	a, z := newFakeComet(t, "a", ok), newFakeComet(t, "z", ok)
	write("http://" + a.addr + "\n")
	core, logs := observer.New(zap.InfoLevel)
	cfg.Log = zap.New(core)
	b := run(t, cfg, nil)
	b.post(handshake)
	if a.requests() != 1 {
		t.Error("not sent to the comet of the file")
	}
	write("- url: http://" + z.addr + "\n  weight: 2\n")
	b.until("z is there", func() bool { return b.has(z) && b.comet(z).Is(lifecycle.Healthy) && b.comet(a).Is(lifecycle.Draining) })
	if w := b.comet(z).Weight(); w != 2 {
		t.Errorf("weight %d", w)
	}
	write("nowhere\n")
	b.until("the mistake is logged", func() bool { return logs.FilterMessageSnippet("cannot be used").Len() == 1 })
	if failed := b.scrape("list_reloads_total", "result=failed"); failed != 1 || !b.comet(z).Is(lifecycle.Healthy) {
		t.Errorf("%v failures, z is %s", failed, b.comet(z).State())
	}
	write("http://" + a.addr + "\nhttp://" + z.addr + "\n")
	b.until("a is back", func() bool { return b.comet(a).Is(lifecycle.Healthy) && b.comet(z).Weight() == 1 })
}

func (r *running) has(c *fakeComet) bool {
	for _, have := range r.fleet.Snapshot().Comets {
		if have.Addr == c.addr {
			return true
		}
	}
	return false
}

// From end to end with a name server: the comets of a name get its clients, under the
// host that the clients named, and a change of the name fails no request.
func TestNameServerAndRequests(t *testing.T) {
	t.Parallel()
	n := dnstest.NewServer(t)
	hosts := make(chan string, 1000)
	a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
		hosts <- r.Host
		ok(w, r)
	})
	_, port, _ := net.SplitHostPort(a.addr)
	other := newFakeCometAt(t, "b", "127.0.0.2:"+port, ok)
	n.Has(t, "comets.example. 0 A 127.0.0.1")
	cfg := quick()
	cfg.Comets = []string{"dns://comets.example:" + port}
	cfg.Discovery = Discovery{DNSServer: n.Addr, DNSInterval: 20 * time.Millisecond}
	b := run(t, cfg, nil)
	b.until("a is healthy", func() bool { return b.has(a) && b.comet(a).Is(lifecycle.Healthy) })
	if got := b.post(handshake, "Host: www.example").one(t); got.failed() {
		t.Errorf("%+v", got)
	}
	if h := <-hosts; h != "www.example" {
		t.Errorf("the comet saw the host %q", h)
	}
	n.Has(t, "comets.example. 0 A 127.0.0.1", "comets.example. 0 A 127.0.0.2")
	b.until("b is healthy", func() bool { return b.has(other) && b.comet(other).Is(lifecycle.Healthy) })
	n.Has(t, "comets.example. 0 A 127.0.0.2")
	for i := 0; !b.comet(a).Is(lifecycle.Draining); i++ {
		if got := b.post(handshake); got.status != 200 || got.one(t).failed() {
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

// The certificate of a comet that was found by its name is to be for that name.
func TestNamesOverTLS(t *testing.T) {
	t.Parallel()
	n := dnstest.NewServer(t)
	n.Has(t, "comets.example. 0 A 127.0.0.1", "others.example. 0 A 127.0.0.1")
	authority := tlstest.New(t)
	cert, key := authority.Named(t, t.TempDir(), "comet", pkix.Name{CommonName: "comets.example"}, time.Now().Add(time.Hour), "comets.example")
	pair, err := tls.LoadX509KeyPair(cert, key)
	if err != nil {
		t.Fatal(err)
	}
	a := newSecureComet(t, "a", &tls.Config{Certificates: []tls.Certificate{pair}}, ok)
	_, port, _ := net.SplitHostPort(a.addr)
	for name, want := range map[string]lifecycle.State{"comets.example": lifecycle.Healthy, "others.example": lifecycle.Down} {
		cfg := quick()
		cfg.CometTLS.CAFile = authority.File
		cfg.Comets, cfg.Discovery.DNSServer = []string{"dns+https://" + name + ":" + port}, n.Addr
		b := run(t, cfg, nil)
		b.untilState(a, want)
		if got := b.post(handshake).one(t); got.failed() != (want == lifecycle.Down) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
