package engine

import (
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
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
