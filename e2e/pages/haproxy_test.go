//go:build e2e

package pages

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

// The two configurations of the page do the same: CometD's client comes in by HTTP and WebSocket, with TLS and
// without, and stays with its comet.
func TestFromHAProxy(t *testing.T) {
	p := open(t, "reference/from-haproxy.md", "67")
	p.text = strings.ReplaceAll(p.text, peer.WebappPath, cloud.Path)
	authority := tlstest.New(t)
	certificates := p.writeCertificates(authority)
	p.moved["10.0.0.5:443"] = testenv.Addr(t) // the certificate is for this host
	c := cloud.New(t)
	c.Comet("a", "--listen", p.here("10.0.0.1:8080"))
	c.Comet("b", "--listen", p.here("10.0.0.2:8080"))

	for _, of := range []struct{ heading, need, command string }{
		{"### HAProxy", "haproxy", "%s -db -f haproxy.cfg"},
		{"### Halley", "", "balancer --config halley.yaml"},
	} {
		t.Run(strings.TrimPrefix(of.heading, "### "), func(t *testing.T) {
			p := *p
			p.tb = t
			if of.need != "" {
				testenv.Need(t, of.need)
				path, err := testenv.System(of.need)
				if err != nil {
					t.Fatal(err)
				}
				of.command = fmt.Sprintf(of.command, path)
			}
			if _, ok := p.file(p.blocks(of.heading)[0], certificates...); !ok {
				t.Fatal("the block names no file")
			}
			front := p.run(of.command)
			p.awaitListener("10.0.0.5:443")
			for transport, url := range map[string]string{
				peer.LongPolling: "http://" + p.here("10.0.0.5:80"),
				peer.WebSocket:   "https://" + p.here("10.0.0.5:443"),
			} {
				c := peer.Start(t, peer.Options{Project: peer.JavaScript(), URL: url + cloud.Path, Transport: transport, Authority: authority.File})
				c.Subscribe("/self")
				c.Subscribed(proc.Patience, 0, "/self")
				for n := range 10 {
					c.Publish("/self", fmt.Sprint(n), fmt.Sprint(n))
					c.Message(proc.Patience, 0, "/self", fmt.Sprint(n))
				}
				if got := c.Transport(); got != transport || c.Times("handshake") > 3 {
					t.Errorf("over %s after %d handshakes, want %s", got, c.Times("handshake"), transport)
				}
			}
			front.Stop(proc.Patience)
		})
	}
}

// writeNginxMain writes main.conf, with what a package of nginx has around the file of a site.
func (p *page) writeNginxMain(site string) {
	p.file("# main.conf\ndaemon off; pid nginx.pid; error_log stderr; events {}\nhttp { access_log off; client_body_temp_path 1; " +
		"proxy_temp_path 2; fastcgi_temp_path 3; uwsgi_temp_path 4; scgi_temp_path 5; include " + site + "; }\n")
}

// writeCertificates returns pairs of a file that the page names and the one that stands for it.
func (p *page) writeCertificates(authority *tlstest.Authority) []string {
	p.tb.Helper()
	cert, key := authority.Pair(p.tb, p.dir, time.Now().Add(time.Hour))
	var pem []byte
	for _, file := range []string{cert, key} {
		text, err := os.ReadFile(file)
		if err != nil {
			p.tb.Fatal(err)
		}
		pem = append(pem, text...)
	}
	both := filepath.Join(p.dir, "site.pem")
	if err := os.WriteFile(both, pem, 0o600); err != nil {
		p.tb.Fatal(err)
	}
	return []string{"/etc/ssl/site.pem", both, "/etc/ssl/site.crt", cert, "/etc/ssl/site.key", key}
}

func (p *page) awaitListener(address string) {
	p.tb.Helper()
	proc.Until(p.tb, proc.Patience, address+" listens", func() error {
		c, err := net.Dial("tcp", p.here(address))
		if err == nil {
			c.Close()
		}
		return err
	})
}

// What the table says that Halley calls something is a setting.
func TestTermsAreSettings(t *testing.T) {
	p := open(t, "reference/from-haproxy.md", "67")
	example := p.run("balancer config --example")
	example.Wait(proc.Patience)
	_, table, ok := strings.Cut(p.text, "| HAProxy | nginx | Halley |\n")
	if !ok {
		t.Fatal("the page has no such table")
	}
	for line := range strings.Lines(table) {
		cells := strings.Split(strings.Trim(line, "| \n"), " | ")
		if len(cells) != 3 {
			break
		}
		for _, m := range regexp.MustCompile("`([a-z0-9-]+)`").FindAllStringSubmatch(cells[2], -1) {
			if !regexp.MustCompile(`(?m)^#?` + m[1] + `: `).MatchString(example.Log()) {
				t.Errorf("%s is no setting", m[1])
			}
		}
	}
}
