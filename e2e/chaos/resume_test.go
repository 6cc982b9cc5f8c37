//go:build e2e

package chaos

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"syscall"
	"testing"

	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/schedule"
	"github.com/halleycomet/halley/e2e/internal/wire"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// storeNode is one `comet store`, which can be started again.
type storeNode struct {
	*proc.Process
	addr string
	spec proc.Spec
}

func newStoreNode(t *testing.T, c *cloud.Cloud, name string, args ...string) *storeNode {
	n := &storeNode{addr: testenv.Addr(t)}
	n.spec = proc.Spec{
		Name: name, Path: proc.Program(t, "comet"), Env: c.Env(),
		Args: append([]string{"store", "--name", name, "--listen", n.addr, "--store-dir", t.TempDir()}, args...),
	}
	n.start(t)
	return n
}

func (n *storeNode) start(t *testing.T) { n.Process = proc.Start(t, n.spec) }

// audited is a cloud with durable channels, under `comet chaos --resume`.
type audited struct {
	t        *testing.T
	cloud    *cloud.Cloud
	flags    []string // of comets
	comets   []*cloud.Comet
	front    *cloud.Balancer
	run      *run
	schedule schedule.Schedule
}

func startAudit(t *testing.T, c *cloud.Cloud, store string, comets int) *audited {
	a := &audited{t: t, cloud: c, flags: []string{"--durable-channels", "/chaos/**", "--store", store}}
	for i := range comets {
		a.comets = append(a.comets, c.Comet(fmt.Sprint("comet-", i+1), a.flags...))
	}
	a.startBalancer(testenv.Addr(t))
	const rate = 40
	a.run = begin(t, a.front.URL(), "--resume", "--duration", "10m", "--rate", fmt.Sprint(rate))
	a.schedule = schedule.AwaitStart(t, a.run.Process, rooms, rate)
	a.flows("the start")
	return a
}

func (a *audited) startBalancer(listen string) {
	a.front = a.cloud.Balancer("balancer", "--listen", listen)
}

func atLeast(want, got int) error {
	if got < want {
		return fmt.Errorf("%d of %d", got, want)
	}
	return nil
}

// subscribers counts a comet's connected sessions that have a subscription.
func (a *audited) subscribers(m *cloud.Comet) (n int) {
	resp, err := http.Get("http://" + m.Admin + "/sessions")
	if err != nil {
		a.t.Fatal(err)
	}
	defer resp.Body.Close()
	var sessions comet.Page[comet.SessionInfo]
	if err := json.NewDecoder(resp.Body).Decode(&sessions); err != nil {
		a.t.Fatal(err)
	}
	for _, s := range sessions.Items {
		if !s.Peer && s.State == "connected" && len(s.Channels) > 0 {
			n++
		}
	}
	return n
}

func (a *audited) sum(of func(*cloud.Comet) int) (n int) {
	for _, m := range a.comets {
		n += of(m)
	}
	return n
}

// flows waits until the comets have all subscribers, and have kept more messages since.
func (a *audited) flows(after string) {
	a.t.Helper()
	proc.Until(a.t, patience, "all are connected after "+after, func() error { return atLeast(clients, a.sum(a.subscribers)) })
	kept := func(m *cloud.Comet) int { return int(m.Counter("halley_comet_appends_total", `result="kept"`)) }
	want := a.sum(kept) + 20
	proc.Until(a.t, patience, "messages are kept after "+after, func() error { return atLeast(want, a.sum(kept)) })
	a.t.Log("messages flow after", after)
}

// takeBusiest removes the comet with the most subscribers from those that are asked.
func (a *audited) takeBusiest() *cloud.Comet {
	busiest := slices.MaxFunc(a.comets, func(x, y *cloud.Comet) int { return a.subscribers(x) - a.subscribers(y) })
	a.comets = slices.DeleteFunc(a.comets, func(m *cloud.Comet) bool { return m == busiest })
	return busiest
}

// replace starts a comet in place of one that has ended. Its store may be away.
func (a *audited) replace(old *cloud.Comet) {
	a.comets = append(a.comets, a.cloud.StartingComet(old.Name+"b", a.flags...))
}

// finish ends the run, whose exit status is the audit's result.
func (a *audited) finish() (caughtUp int64) {
	a.t.Helper()
	a.schedule.End(a.t, wire.New(a.t, a.front.URL()))
	r := a.run.report(a.t)
	o := r.Total
	a.t.Logf("%d published, %d refused, %d unknown; %+v; %v", o.Published, o.Refused, o.Unknown, o.Deliveries, r.Refused)
	if r.Connected != clients || o.Missed+o.Doubled+o.Disordered != 0 || len(r.Gaps) != 0 || r.Contradicted != 0 || len(o.Groups) != 2 {
		a.t.Errorf("%d clients, gaps %v, %d refused yet delivered, %+v", r.Connected, r.Gaps, r.Contradicted, o)
	}
	for _, g := range o.Groups {
		if g.Hit == 0 {
			a.t.Errorf("%s: no client was cut off", g.Transport)
		}
	}
	return o.CaughtUp
}

func TestResumeThroughFaults(t *testing.T) {
	t.Parallel()
	c := cloud.New(t)
	a := startAudit(t, c, "nats://"+newStoreNode(t, c, "store").addr, 3)

	killed := a.takeBusiest()
	killed.Kill()
	a.replace(killed)
	a.flows("a kill")

	drained := a.takeBusiest()
	if status := drained.Stop(patience); status != 0 {
		t.Errorf("the drained comet ended with status %d", status)
	}
	a.replace(drained)
	a.flows("a drain")

	frozen := a.takeBusiest()
	frozen.Freeze()
	a.flows("a freeze")
	frozen.Signal(syscall.SIGCONT) // it appends what it had not read
	a.comets = append(a.comets, frozen)
	a.flows("a thaw")

	a.front.Kill()
	a.startBalancer(a.front.Listen)
	a.flows("the balancer's restart")
	if a.finish() == 0 {
		t.Error("nothing had to be caught up")
	}
}
