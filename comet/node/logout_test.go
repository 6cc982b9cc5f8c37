package node_test

import (
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/node"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// logoutPolicy is a program's policy. It is asked last about a handshake, and then the user ann logs out.
type logoutPolicy struct {
	comet.SecurityPolicy
	app *application
}

func (p logoutPolicy) CanHandshake(*comet.Session, *comet.Message) comet.Decision {
	time.Sleep(time.Millisecond)
	p.app.logOut("ann")
	return comet.Allow()
}

func TestLogoutAtTheEndOfAHandshakeIsTheReasonOfItsCut(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newPreparedApplication(t, func(c *node.Config) { c.UserClaim = "sub" }, func(a *application) {
			a.node.Server().SetPolicy(logoutPolicy{app: a})
		})
		a.post(hello, "/meta/handshake")
		if cuts := a.logged.FilterMessage("session cut"); cuts.FilterField(zap.String("reason", "logged_out")).Len() != 1 {
			t.Errorf("got the cuts %v, want one with the reason logged_out", cuts.All())
		}
	})
}
