package chaos

import (
	"errors"
	"net/http"
	"time"

	"github.com/halleycomet/halley/internal/crowd"
)

// ErrDenied is in the error of a run whose clients were turned away as if they had no login.
var ErrDenied = errors.New("access denied")

// loginState is how far a client is with Config.Login.
type loginState uint8

const (
	loginDue    loginState = iota // it logs in before it connects
	loginFresh                    // it has not been connected since it logged in
	loginProven                   // it has been connected with this login
)

// logIn logs the client in, if that is due.
func (c *client) logIn() error {
	if c.login != loginDue || len(c.run.cfg.Login) == 0 {
		return nil
	}
	err := c.run.dialer.LogIn(c.ctx, c.run.cfg.Login, c.number+1, c.run.addressIndex(c.number), c.cookies)
	if err == nil {
		c.login = loginFresh
	}
	return err
}

// hasLostLogin reports whether the client's trouble calls for another login. One that has never worked is not repeated:
// that would hide a balancer that sends users away from their login.
func (c *client) hasLostLogin() bool {
	err := c.failure.cause
	gotPage := errors.Is(err, crowd.ErrNoReply) && c.failure.step == stepHandshake || crowd.StatusOf(err) == http.StatusOK
	return len(c.run.cfg.Login) > 0 && c.everConnected && (crowd.IsDenial(err) || gotPage)
}

// forgetLogin makes the client begin anew, as a reloaded page does, and returns the pause before that.
func (c *client) forgetLogin() time.Duration {
	wait := backoffStep
	if c.login == loginProven {
		wait = 0
		c.run.countFailure("lost its login")
	}
	c.HangUp() // a WebSocket keeps the login of its upgrade
	c.login, c.Advice.Reconnect = loginDue, ""
	return wait
}
