//go:build e2e

package audit

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/judge"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/releases"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func needClients(t *testing.T) {
	for _, project := range []string{"node5", "node7", "node8", "node9", "faye", "browser"} {
		peer.Need(t, project)
	}
}

// fetchScript returns a file with the halley.js that the comets serve.
func fetchScript(s *site) string {
	if *scriptFile != "" {
		return *scriptFile
	}
	req, _ := http.NewRequestWithContext(s.t.Context(), http.MethodGet, "http://"+s.comets[0].addr+cloud.Path+"/halley.js", nil)
	text, err := fetch(req)
	if err != nil {
		s.t.Fatal(err)
	}
	return s.File("halley.cjs", string(text))
}

// releasedScript returns a file with the halley.js that pages have bundled or cached since the last release.
func releasedScript(s *site) string {
	if *scriptFile != "" || proc.Prebuilt != "" {
		return fetchScript(s)
	}
	return releases.Last(s.t).Fixture("halley.js")
}

// page drives testdata/clients/audit/page.js, which describes the commands and reports. Each subscription has a callback.
type page struct {
	t      *testing.T
	ledger *ledger
	name   string
	apps   []*application

	sending sync.Mutex
	process *proc.Process // written with sending held

	mu            sync.Mutex
	life          int                          // rises with each kill
	saved         map[string]map[string]string // the storage of each application
	subscriptions map[string][]judge.Subscription
}

type command map[string]any

type report struct {
	Life   int
	Saved  map[string]map[string]string
	Events []struct{ App, Event, Subscription, Channel, Text string }
}

func newPage(s *site, l *ledger, name string, apps []*application) *page {
	return &page{t: s.t, ledger: l, name: name, apps: apps, subscriptions: map[string][]judge.Subscription{}}
}

func (p *page) String() string               { return p.name }
func (p *page) applications() []*application { return p.apps }
func (p *page) remount(a *application)       { p.send(command{"cmd": "remount", "app": a.Name}) }

func (p *page) publish(a *application, channel, id string) {
	p.send(command{"cmd": "publish", "app": a.Name, "channel": channel, "id": id})
}

func (p *page) subscribe(a *application, s judge.Subscription) {
	p.ledger.addSubscription(p.nameCallback(a.Name, s.Name), s)
	p.mu.Lock()
	p.subscriptions[a.Name] = append(p.subscriptions[a.Name], s)
	p.mu.Unlock()
	p.send(command{"cmd": "subscribe", "app": a.Name, "subscription": s})
}

func (p *page) nameCallback(app, subscription string) string {
	return p.name + " " + app + " " + subscription
}

// launch starts a host. Its reports have a pipe of their own, which keeps them out of the log of a failed test.
func (p *page) launch(host, script string, env ...string) {
	root, err := proc.Root()
	if err != nil {
		p.t.Fatal(err)
	}
	r, w, err := os.Pipe()
	if err != nil {
		p.t.Fatal(err)
	}
	defer w.Close()
	var reading sync.WaitGroup
	p.t.Cleanup(func() { r.Close(); reading.Wait() })
	reading.Go(func() {
		for reports := json.NewDecoder(r); ; {
			var next report
			if reports.Decode(&next) != nil {
				return
			}
			p.takeReport(next)
		}
	})
	p.sending.Lock()
	defer p.sending.Unlock()
	p.process = proc.Start(p.t, proc.Spec{
		Name: p.name, Path: "node", Args: []string{filepath.Join(root, "testdata/clients/audit", host), script},
		Env: env, Files: []*os.File{w},
	})
}

func (p *page) send(c command) {
	p.sending.Lock()
	defer p.sending.Unlock()
	if line, _ := json.Marshal(c); p.process != nil {
		p.process.Send(string(line)) // fails while the host is dead
	}
}

func (p *page) open() {
	p.mu.Lock()
	c := command{
		"cmd": "open", "life": p.life, "apps": p.apps, "saved": p.saved, "subscriptions": p.subscriptions,
		"maxNetworkDelay": maxNetworkDelay.Milliseconds(), "trace": *traceDir != "",
	}
	p.mu.Unlock()
	p.send(c)
}

// endLife makes the last report the moment of the page's death.
func (p *page) endLife() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.life++
}

func (p *page) takeReport(r report) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if r.Life != p.life {
		return
	}
	p.saved = r.Saved
	for _, e := range r.Events {
		switch callback := p.nameCallback(e.App, e.Subscription); e.Event {
		case "message":
			p.ledger.addEvent(callback, judge.Event{Channel: e.Channel, ID: e.Text})
		case "gap":
			p.ledger.addEvent(callback, judge.Event{Channel: e.Subscription, Gap: e.Text})
		case "subscribed":
			p.ledger.confirmSubscription(callback, e.Subscription)
		case "published":
			p.ledger.confirmPublish(e.Text, 0)
		case "session":
			p.ledger.sessions.Add(1)
		default:
			p.ledger.trace.Println(p.name, e.App, e.Event, e.Text)
		}
	}
}

// node is a page in a process of Node.
type node struct {
	*page
	script string
}

func newNode(s *site, l *ledger, script, name string, apps ...*application) device {
	return node{newPage(s, l, name, apps), script}
}

func (n node) start()  { n.launch("node.js", n.script); n.open() }
func (n node) kill()   { n.endLife(); n.process.Kill() }
func (n node) freeze() { n.process.Signal(syscall.SIGSTOP) }
func (n node) thaw()   { n.process.Signal(syscall.SIGCONT) }

// chromium is a page in a tab. The faults hit the tab, not the browser.
type chromium struct{ *page }

func newChromium(s *site, l *ledger, script string, apps ...*application) device {
	path, err := testenv.Browser()
	if err != nil {
		s.t.Fatal(err)
	}
	c := chromium{newPage(s, l, "chromium", apps)}
	c.launch("chromium.mjs", script, "CHROMIUM="+path)
	return c
}

func (c chromium) start()  { c.open() }
func (c chromium) kill()   { c.endLife(); c.send(command{"cmd": "close"}) }
func (c chromium) freeze() { c.send(command{"cmd": "freeze"}) }
func (c chromium) thaw()   { c.send(command{"cmd": "thaw"}) }
