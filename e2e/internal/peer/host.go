package peer

import (
	"cmp"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

// Host is a process with many clients: Chromium and the program that drives its tabs, or a library that has them all
// to itself.
type Host struct {
	*proc.Process
	mu    sync.Mutex
	tabs  map[string]*Client // guarded by mu
	stray []string           // guarded by mu: lines that are of no client
}

func newHost(tb testing.TB) *Host {
	h := &Host{tabs: map[string]*Client{}}
	tb.Cleanup(func() { // after the end of the process
		for _, line := range h.stray {
			tb.Errorf("a host printed a line that is of no client: %.200q", line)
		}
	})
	return h
}

// StartBrowser starts one for all clients of a test. It trusts the servers with these certificates, which are files.
func StartBrowser(tb testing.TB, certificates ...string) *Host {
	tb.Helper()
	h := newHost(tb)
	h.Process = browse(tb, "tabs.mjs", h.line, Trusting(tb, certificates...)...)
	return h
}

// StartHost starts a process for clients of a project, who share no cookies and are opened as if they were in tabs. They
// trust the authority in a PEM file, if one is named.
func StartHost(tb testing.TB, project, authority string) *Host {
	tb.Helper()
	h := newHost(tb)
	s := program(dir(tb, project), project, authority)
	s.Name, s.Args, s.OnLine = project, append(s.Args, "--many"), h.line
	h.Process = proc.Start(tb, s)
	if project == "java-client" {
		h.warmUp(tb, project)
	}
	return h
}

// warmUp has a JVM load its classes with a comet of its own: beside other work, that can take longer than the 5 s for
// which CometD's client waits for a WebSocket.
func (h *Host) warmUp(tb testing.TB, project string) {
	tb.Helper()
	m := cloud.New(tb).Comet("warm-up")
	for _, transport := range []string{LongPolling, WebSocket} {
		c := h.Open(tb, Options{Project: project, Transport: transport, URL: m.URL(), Defaults: true})
		c.Connected(proc.Patience, 0)
		c.Disconnect()
	}
}

// Trusting are the flags of a Chromium that trusts the servers with these certificates.
func Trusting(tb testing.TB, certificates ...string) (flags []string) {
	tb.Helper()
	var keys []string
	for _, file := range certificates {
		text, err := os.ReadFile(file)
		if err != nil {
			tb.Fatal(err)
		}
		block, _ := pem.Decode(text)
		if block == nil {
			tb.Fatalf("%s holds no certificate", file)
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			tb.Fatalf("%s: %v", file, err)
		}
		key := sha256.Sum256(cert.RawSubjectPublicKeyInfo)
		keys = append(keys, base64.StdEncoding.EncodeToString(key[:]))
	}
	if len(keys) > 0 {
		flags = append(flags, "--ignore-certificate-errors-spki-list="+strings.Join(keys, ","))
	}
	return flags
}

// Open starts a client in a tab of its own, whose page has the origin of the URL, or the one
// in the options.
func (h *Host) Open(tb testing.TB, o Options) *Client {
	tb.Helper()
	dir(tb, o.Project)
	return h.open(tb, o, map[string]any{"cmd": "open", "library": cmp.Or(o.Library, o.Project), "url": o.URL, "transport": o.Transport,
		"ack": o.Ack, "page": o.Page, "jar": o.Jar, "reload": o.Reload, "defaults": o.Defaults, "resume": o.Resume,
		"script": o.Script, "local": o.Local, "login": o.Login})
}

// open adds a tab, and sends its first command.
func (h *Host) open(tb testing.TB, o Options, first map[string]any) *Client {
	tb.Helper()
	c := &Client{Name: o.Name(), Project: o.Project, tb: tb}
	h.mu.Lock()
	id := fmt.Sprintf("%d %s", len(h.tabs)+1, c.Name)
	h.tabs[id] = c
	h.mu.Unlock()
	c.send = func(line string) error {
		var command map[string]any
		if err := json.Unmarshal([]byte(line), &command); err != nil {
			return err
		}
		command["tab"] = id
		text, err := json.Marshal(command)
		if err != nil {
			return err
		}
		return h.Send(string(text))
	}
	c.strict(tb, c.Name)
	tb.Cleanup(func() {
		c.tell(map[string]any{"cmd": "close"})
		for _, e := range c.All() {
			if e.Event == "pageerror" && !o.PageErrors {
				tb.Errorf("the page of %s: %s", c.Name, e.Error)
			}
		}
	})
	c.tell(first)
	return c
}

// Opened waits until a tab has loaded its page and started its client.
func (c *Client) Opened() {
	c.tb.Helper()
	c.await(c.tb, proc.Patience, 0, c.Name+" has started", func(e Event) bool { return e.Event == "opened" })
}

// Leave makes a tab leave its page, with the session kept for the next one.
func (c *Client) Leave() {
	c.tb.Helper()
	mark := c.Mark()
	c.tell(map[string]any{"cmd": "leave"})
	c.await(c.tb, proc.Patience, mark, c.Name+" has left its page", func(e Event) bool { return e.Event == "left" })
}

// Return brings the page back, which subscribes to channels.
func (c *Client) Return(channels ...string) {
	c.tb.Helper()
	c.tell(map[string]any{"cmd": "return", "channels": channels})
}

// Freeze has the browser freeze a tab's page, as it does in the background.
func (c *Client) Freeze() {
	c.tb.Helper()
	mark := c.Mark()
	c.tell(map[string]any{"cmd": "freeze"})
	c.await(c.tb, proc.Patience, mark, c.Name+" is frozen", func(e Event) bool { return e.Event == "frozen" })
}

// Thaw lets a frozen page run again.
func (c *Client) Thaw() {
	c.tb.Helper()
	c.tell(map[string]any{"cmd": "thaw"})
}

// line gives an event to the client of its tab.
func (h *Host) line(text string) {
	var to struct{ Tab string }
	json.Unmarshal([]byte(text), &to)
	h.mu.Lock()
	defer h.mu.Unlock()
	if c := h.tabs[to.Tab]; c != nil {
		c.line(text)
	} else {
		h.stray = append(h.stray, text)
	}
}
