//go:build e2e

package audit

import (
	"encoding/json"
	"maps"
	"os"
	"sync"
	"syscall"
	"testing"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/e2e/internal/judge"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

// javaProgram is a JVM of testdata/clients/java-resume, whose applications have CometD's client with the extension in
// comet/java. Each subscription has a reader. A reader's event has its position, so no kill falls between the two.
type javaProgram struct {
	t       *testing.T
	ledger  *ledger
	variant string
	apps    []*application

	sending sync.Mutex
	process *proc.Process // written with sending held
	reading sync.WaitGroup

	mu    sync.Mutex
	saved map[string]map[string]uint64 // the position of each application's subscriptions
}

func newJavaProgram(s *site, l *ledger, variant string, apps ...*application) device {
	j := &javaProgram{t: s.t, ledger: l, variant: variant, apps: apps, saved: map[string]map[string]uint64{}}
	for _, a := range apps {
		j.saved[a.Name] = map[string]uint64{}
	}
	s.t.Cleanup(j.reading.Wait)
	return j
}

func (j *javaProgram) String() string               { return "java-" + j.variant }
func (j *javaProgram) applications() []*application { return j.apps }
func (j *javaProgram) freeze()                      { j.process.Signal(syscall.SIGSTOP) }
func (j *javaProgram) thaw()                        { j.process.Signal(syscall.SIGCONT) }
func (j *javaProgram) remount(a *application)       { j.send(a, command{"cmd": "remount"}) }

// kill returns when the program's last event has been saved.
func (j *javaProgram) kill() {
	j.process.Kill()
	j.reading.Wait()
}

func (j *javaProgram) start() {
	j.launch()
	for _, a := range j.apps {
		j.send(a, command{
			"cmd": "open", "url": a.URL, "transport": a.Transport, "ack": a.Ack,
			"maxNetworkDelay": maxNetworkDelay.Milliseconds(), "maxBackoff": 2000, "trace": *traceDir != "",
		})
		j.mu.Lock()
		saved := maps.Clone(j.saved[a.Name])
		j.mu.Unlock()
		for name, position := range saved {
			j.send(a, command{"cmd": "subscribe", "channel": name, "after": position})
		}
	}
}

// launch gives the events a pipe of their own, which keeps them out of the log of a failed test.
func (j *javaProgram) launch() {
	r, w, err := os.Pipe()
	if err != nil {
		j.t.Fatal(err)
	}
	defer w.Close()
	j.reading.Go(func() {
		defer r.Close()
		for events := json.NewDecoder(r); ; {
			var next javaEvent
			if events.Decode(&next) != nil {
				return
			}
			j.takeEvent(next)
		}
	})
	spec := peer.JavaResumeProgram(j.t, j.variant)
	spec.Args, spec.Files = append(spec.Args, "/dev/fd/3"), []*os.File{w}
	j.sending.Lock()
	defer j.sending.Unlock()
	j.process = proc.Start(j.t, spec)
}

func (j *javaProgram) send(a *application, c command) {
	c["tab"] = a.Name
	j.sending.Lock()
	defer j.sending.Unlock()
	if line, _ := json.Marshal(c); j.process != nil {
		j.process.Send(string(line)) // This fails while the program is dead.
	}
}

func (j *javaProgram) subscribe(a *application, s judge.Subscription) {
	j.ledger.addSubscription(j.nameCallback(a.Name, s.Name), s)
	j.save(a.Name, s.Name, s.After)
	j.send(a, command{"cmd": "subscribe", "channel": s.Name, "after": s.After})
}

func (j *javaProgram) publish(a *application, channel, id string) {
	j.send(a, command{"cmd": "publish", "channel": channel, "data": id, "ref": id})
}

func (j *javaProgram) nameCallback(app, subscription string) string {
	return j.String() + " " + app + " " + subscription
}

func (j *javaProgram) save(app, subscription string, position uint64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.saved[app][subscription] = position
}

type javaEvent struct {
	peer.Event
	Tab string
}

func (j *javaProgram) takeEvent(e javaEvent) {
	if e.Position > 0 {
		j.save(e.Tab, e.Subscription, e.Position)
	}
	switch kind, callback := e.Event.Event, j.nameCallback(e.Tab, e.Subscription); {
	case kind == "message":
		j.ledger.addEvent(callback, judge.Event{Channel: e.Channel, ID: bayeux.RawJSON(e.Data).Text()})
	case kind == "gap", kind == "refused":
		j.ledger.addEvent(callback, judge.Event{Channel: e.Subscription, Gap: e.Error})
	case kind == "position":
		j.ledger.confirmSubscription(callback, e.Subscription)
	case kind == "published" && e.OK:
		j.ledger.confirmPublish(e.Ref, 0)
	case kind == "handshake" && e.OK:
		j.ledger.sessions.Add(1)
	default:
		j.ledger.trace.Println(j, e.Tab, kind, e.Error, string(e.Data))
	}
}
