package engine

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"github.com/halleycomet/halley/internal/store/natslog"
)

// healthPrefix and the name of a node are the subject on which it says what is wrong with it. An empty answer is good.
const healthPrefix = "halley-health."

// namesakeMemory is how long a node is unhealthy after another one with its name has connected. That one tries about every second.
const namesakeMemory = 10 * time.Second

// noteNamesake is called when the server turns away a node that has its own name.
func (e *Engine) noteNamesake() { e.namesakeSeen.Store(new(time.Now())) }

// healthOf is [faultOf], but also knows of a namesake. NATS calls both nodes healthy, although they count as one of the three.
func (e *Engine) healthOf(s checkable) (fault string) {
	if seen := e.namesakeSeen.Load(); seen != nil && time.Since(*seen) < namesakeMemory {
		return fmt.Sprintf("another running node is also named %q: each node needs its own --name", e.cfg.Name)
	}
	return faultOf(s)
}

func (e *Engine) serveHealthChecks(conn *nats.Conn, s *server.Server) error {
	_, err := conn.Subscribe(healthPrefix+s.Name(), func(m *nats.Msg) {
		_ = m.Respond([]byte(e.healthOf(s))) // without an answer the check fails
	})
	return err
}

// checkable is what faultOf needs of a server.
type checkable interface {
	Healthz(*server.HealthzOptions) *server.HealthStatus
	ReadyForConnections(time.Duration) bool
}

// faultOf returns what is wrong with a server, or nothing. Healthz gives itself a millisecond to see that the server has
// started, and a busy machine may not run it for that long.
func faultOf(s checkable) string {
	for {
		fault := s.Healthz(nil).Error
		if !strings.HasPrefix(fault, "failed to be ready for connections") || !s.ReadyForConnections(time.Second) {
			return fault
		}
	}
}

// Check asks the node at HOST:PORT whether it can write, and, if it is one of three, has a leader, has caught up, and
// shares its name with no other.
func Check(ctx context.Context, addr string, secrets []string) error {
	conn, err := nats.Connect("nats://"+addr, nats.NoReconnect(), nats.SkipHostLookup(),
		nats.SetCustomDialer(natslog.Dialer{Context: ctx, Secrets: secrets}))
	if err != nil {
		return err
	}
	defer conn.Close()
	return askHealth(ctx, conn, conn.ConnectedServerName())
}

func askHealth(ctx context.Context, conn *nats.Conn, node string) error {
	answer, err := conn.RequestWithContext(ctx, healthPrefix+node, nil)
	if err == nil && len(answer.Data) > 0 {
		err = errors.New(string(answer.Data))
	}
	return err
}

// Alone tells whether the node runs, and has no connection to another node.
func (e *Engine) Alone() bool {
	s := e.serving.Load()
	return s != nil && s.NumRemotes() == 0
}
