package engine

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"github.com/halleycomet/halley/internal/store/storetls"
)

// healthPrefix and the name of a node are the subject on which it says what is wrong with it. An empty answer is good.
const healthPrefix = "halley-health."

func serveHealthChecks(conn *nats.Conn, s *server.Server) error {
	_, err := conn.Subscribe(healthPrefix+s.Name(), func(m *nats.Msg) {
		_ = m.Respond([]byte(faultOf(s))) // without an answer the check fails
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

// Check asks the node at HOST:PORT whether it can write, and, if it is one of three, has a leader and has caught up.
func Check(ctx context.Context, addr string, secrets []string) error {
	conn, err := nats.Connect("nats://"+addr, nats.NoReconnect(), nats.SkipHostLookup(),
		nats.SetCustomDialer(storetls.Dialer{Context: ctx, Secrets: secrets}))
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
