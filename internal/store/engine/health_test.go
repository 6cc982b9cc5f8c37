package engine

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/halleycomet/halley/internal/test/storetest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// starved is a server whose first check runs out of its millisecond.
type starved struct {
	ready   bool
	answers []string
}

func (s *starved) ReadyForConnections(time.Duration) bool { return s.ready }

func (s *starved) Healthz(*server.HealthzOptions) *server.HealthStatus {
	answer := s.answers[0]
	s.answers = s.answers[1:]
	return &server.HealthStatus{Error: answer}
}

func TestABusyMachineIsNoFault(t *testing.T) {
	t.Parallel()
	const late = "failed to be ready for connections after 1ms: startup did not complete"
	for want, s := range map[string]*starved{
		"":            {true, []string{late, late, ""}},
		"write error": {true, []string{late, "write error"}},
		late:          {false, []string{late}},
	} {
		if got := faultOf(s); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// With a copied settings file, the machine of node b runs a second node a.
func TestTwoNodesWithOneNameAreNotHealthy(t *testing.T) {
	t.Parallel()
	first, second, third := testenv.Addr(t), testenv.Addr(t), "c="+testenv.Addr(t)
	configs := []Config{node(t, "a", []string{"a=" + first, "b=" + second, third}, "s"), node(t, "a", []string{"a=" + second, "b=" + first, third}, "s")}
	var engines []*Engine
	for _, cfg := range configs {
		e, _ := mustStart(t, cfg)
		engines = append(engines, e)
	}
	namesTheCause := func(err error) bool { return err != nil && strings.Contains(err.Error(), `also named "a"`) }
	for i, cfg := range configs {
		testenv.Until(t, storetest.Patience, "both checks to name the cause", func() bool {
			return namesTheCause(Check(t.Context(), cfg.Listen, cfg.Secrets)) && namesTheCause(engines[i].CheckHealth())
		})
	}
}

func TestNodeIsHealthyAgainWhenItsNamesakeHasGone(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		var e Engine
		e.noteNamesake()
		time.Sleep(namesakeMemory)
		if fault := e.healthOf(&starved{answers: []string{""}}); fault != "" {
			t.Errorf("got %q, want no fault", fault)
		}
	})
}
