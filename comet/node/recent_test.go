package node_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// hasRecent checks what a lookup reports of the user's past, as "event reason count" for each event.
func (a *application) hasRecent(user string, want ...string) {
	a.t.Helper()
	report, err := a.node.Seti().Lookup(a.t.Context(), user)
	if err != nil {
		a.t.Fatal(err)
	}
	var got []string
	for _, e := range report.Recent {
		got = append(got, fmt.Sprint(e.Event, " ", e.Reason, " ", e.Count))
		if e.CometName != "north" || e.Address == "" || time.Since(e.Time) > time.Hour {
			a.t.Errorf("got %+v, want the comet's name, an address and a recent time", e)
		}
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		a.t.Errorf("%s: got %q, want %q", user, got, want)
	}
}

func handshakeWith(token string) string {
	return `{"channel":"/meta/handshake","ext":{"token":"` + token + `"}}`
}

func TestLookupTellsWhySessionsEnded(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplicationWithAPI(t)
		long := func(user string) string { return tokenOf(user, "", time.Hour) }
		a.post(fmt.Sprintf(`{"channel":"/meta/disconnect","clientId":%q}`, a.enter(long("leaver"))), succeeded)
		a.enter(long("sleeper"))
		a.enter(tokenOf("brief", "", 2*time.Second))
		a.node.Server().Session(string(a.enter(long("banned")))).Disconnect()

		a.enter(long("quitter"))
		if _, err := a.node.Seti().Disconnect(a.t.Context(), "quitter", true); err != nil {
			a.t.Fatal(err)
		}

		a.post(handshakeWith(long("old client")), succeeded)
		session := a.node.Seti().Sessions("old client")[0]
		a.post(visit(session.ID()).subscribe("/rooms/lobby"), succeeded)
		session.RemoveFrom("/rooms/lobby")

		a.answers(200, `{"user":"visitor","expires_in":5}`, 0)
		a.post(hello, succeeded)

		time.Sleep(2 * time.Minute)
		for user, reason := range map[string]string{
			"leaver": "disconnected", "sleeper": "timed_out", "brief": "token_expired", "banned": "ended_by_server",
			"quitter": "logged_out", "old client": "subscription_revoked", "visitor": "login_expired",
		} {
			a.hasRecent(user, "session_ended "+reason+" 1")
		}
		a.hasRecent("stranger")
	})
}

func TestOverflowNamesItsUser(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplicationWithAPI(t)
		a.enter(tokenOf("ann", "", time.Hour))
		for i := range 21 {
			if err := a.node.Seti().Send("/inbox", i, "ann"); err != nil {
				a.t.Fatal(err)
			}
		}
		a.hasRecent("ann", "session_ended queue_full 1")
		if a.logged.FilterMessageSnippet("queue is full").FilterField(zap.String("user", "ann")).Len() != 1 {
			a.t.Errorf("got the log %v, want a line about the full queue with the user's name", a.logged.All())
		}
	})
}

func TestLookupTellsRefusalsOnlyOfAuthenticNames(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplicationWithAPI(t)
		for range 3 {
			a.post(handshakeWith(tokenOf("ann", "", -time.Minute)), "403:")
		}
		forged := tokenOf("bob", "", -time.Minute)
		forged = forged[:strings.LastIndexByte(forged, '.')+1] + strings.Repeat("A", 43)
		a.post(handshakeWith(forged), "403:")

		a.hasRecent("ann", "handshake_refused expired 3")
		a.hasRecent("bob")
	})
}

func TestLookupTellsThatASessionWasDrained(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplicationWithAPI(t)
		ann := a.enter(tokenOf("ann", "", time.Hour))
		draining, cancel := context.WithTimeout(a.t.Context(), time.Minute)
		defer cancel()
		go a.node.Server().Drain(draining)
		a.post(ann.connect(), `"reconnect":"handshake"`)
		time.Sleep(2 * time.Minute)
		a.hasRecent("ann", "session_ended drained 1")
	})
}
