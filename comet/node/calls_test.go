package node_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/comet/node"
	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const (
	aboutCall = `call {"user":"ann","channel":"/service/open/help","data":[1]}`
	result    = `"data":"done"`
)

func (v visit) call(times int) string {
	return strings.Join(slices.Repeat([]string{v.publish("/service/open/help")}, times), ",")
}

// rest returns all that comes until the socket is closed.
func (s socket) rest() string {
	var all []byte
	for {
		_, text, err := s.ReadMessage()
		if err != nil {
			return string(all)
		}
		all = append(all, text...)
	}
}

func TestConfirmedCallsOutliveTheirSession(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplication(t, nil)
		ann := a.login(hello)
		a.answers(200, isAnn, time.Second)
		a.post(ann.call(32) + fmt.Sprintf(`,{"channel":"/meta/disconnect","clientId":%q}`, ann))
		a.wasAsked(slices.Repeat([]string{aboutCall}, 8)...)
		a.node.Server().Drain(a.t.Context())
		a.wasAsked(slices.Repeat([]string{aboutCall}, 24)...)
	})
}

func TestDrainWaitsForResults(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplication(t, nil)
		poller, other, s := a.login(hello), a.login(hello), a.dial()
		a.answers(200, isAnn, 3*time.Second)
		s.say(other.call(6), succeeded)
		got := a.post(poller.call(6))
		go a.node.Server().Drain(a.t.Context())
		for polls := 0; polls < 8 && !strings.Contains(got, "402::"); polls++ {
			got += a.post(poller.connect())
		}
		a.post(poller.call(1), "402::")
		if all := got + s.rest(); strings.Count(all, result) != 12 {
			a.t.Errorf("the clients got %s", all)
		}
	})
}

func TestBusyCallerIsDrained(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplication(t, nil)
		ann := a.login(hello)
		a.answers(200, isAnn, 3*time.Second)
		a.post(ann.call(1), succeeded)
		go a.node.Server().Drain(a.t.Context())
		a.post(ann.call(1), succeeded)
		time.Sleep(2500 * time.Millisecond)
		a.post(ann.call(1), "too_many_calls")
	})
}

// The balancer waits for only so long. Calls that take longer still reach the backend.
func TestMovedSocketGetsResultsOrFailures(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplication(t, nil)
		ann, s := a.login(hello), a.dial()
		a.answers(200, isAnn, 3*time.Second)
		s.say(ann.call(20), succeeded)
		s.NetConn().Write(wsframe.MaskedDismissal())
		if got := s.rest(); strings.Count(got, result) != 8 || strings.Count(got, `"timeout"`) != 12 {
			a.t.Errorf("the client got %s", got)
		}
		time.Sleep(3 * time.Second)
		a.wasAsked(slices.Repeat([]string{aboutCall}, 20)...)
	})
}

func TestVisitorHasOneShareForAllSessions(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplication(t, func(c *node.Config) { c.Access.Anonymous, c.Access.RulesFile = true, testenv.OpenRules(t) })
		a.answers(200, isAnn, time.Second)
		confirmed := 0
		for range 40 {
			confirmed += strings.Count(a.post(a.visitFrom(1).call(32)), succeeded)
		}
		other := a.visitFrom(2)
		a.post(other.connect()+","+other.call(1), succeeded)
		start := time.Now()
		a.post(other.connect(), result)
		if took := time.Since(start); confirmed != 384 || took > 1100*time.Millisecond {
			a.t.Errorf("%d calls were confirmed, and another visitor's took %v", confirmed, took)
		}
	})
}

func TestConfirmedCallsAreSentToASlowFailingBackend(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplication(t, nil)
		tabs := []visit{a.login(hello), a.login(hello), a.login(hello), a.login(hello)}
		a.answers(503, "", 3*time.Second)
		for _, tab := range tabs {
			a.post(tab.call(32), succeeded)
		}
		time.Sleep(time.Minute)
		a.wasAsked(slices.Repeat([]string{aboutCall}, 128)...)
	})
}

func TestOnlyTheFailingVisitorIsRefused(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplication(t, func(c *node.Config) { c.Access.Anonymous, c.Access.RulesFile = true, testenv.OpenRules(t) })
		failing, neighbour := a.visitFrom(1), a.visitFrom(1)
		a.answers(503, "", 0)
		a.post(failing.call(5), succeeded)
		a.answers(200, isAnn, time.Second)
		a.post(failing.call(1), "403:backend_unavailable:publish_denied")
		a.post(neighbour.connect() + "," + neighbour.call(1))
		a.post(neighbour.connect(), result)
	})
}
