//go:build e2e

package audience

import (
	"errors"
	"fmt"
	"slices"

	"github.com/halleycomet/halley/bayeux/client"
)

// ExpectNothingLost stops the publishers. It fails the test unless each user has kept its session and got each confirmed
// message once. Only a WebSocket that a stopping balancer closes may break, and only publishes on it may fail.
func (a *Audience) ExpectNothingLost() {
	t := a.t
	t.Helper()
	a.stopPublishing()
	var confirmed, failed int
	for _, p := range a.publishers {
		confirmed += len(p.confirmed)
		failed += p.sent - len(p.confirmed)
		if len(p.failures) > 0 || len(p.confirmed) == 0 {
			t.Errorf("%s, %s: %d publishes were confirmed, and these have failed: %v", p.room, p.way, len(p.confirmed), p.failures)
		}
	}
	var troubles []error
	for _, u := range a.users {
		if err := u.checkSession(); err != nil {
			troubles = append(troubles, err)
		}
	}
	if len(troubles) > 0 {
		t.Errorf("%d of %d users had trouble, for example:\n%v", len(troubles), len(a.users), errors.Join(troubles[:min(len(troubles), 10)]...))
	}
	a.awaitAll("each user has each message once", func(u *user) error { return u.checkMessages(a.publishers) })
	var deliveries uint64
	for _, u := range a.users {
		deliveries += u.Stats().Received
	}
	t.Logf("%d users got %d deliveries of %d confirmed publishes; %d publishes failed", len(a.users), deliveries, confirmed, failed)
}

// isClosedByBalancer reports whether a WebSocket was closed with the code of a balancer that stops.
func isClosedByBalancer(err error) bool {
	const goingAway = 1001
	closed, ok := errors.AsType[*client.CloseError](err)
	return ok && closed.Code == goingAway
}

// isClosedOtherwise reports whether a WebSocket was closed with any other code.
func isClosedOtherwise(err error) bool {
	_, isClosed := errors.AsType[*client.CloseError](err)
	return isClosed && !isClosedByBalancer(err)
}

func (u *user) checkSession() error {
	u.mu.Lock()
	defer u.mu.Unlock()
	hasOtherBreaks := slices.ContainsFunc(u.breaks, func(err error) bool { return !isClosedByBalancer(err) })
	if sessions := u.Stats().Handshakes; sessions != 1 || hasOtherBreaks {
		return fmt.Errorf("%d sessions, and the breaks %v", sessions, u.breaks)
	}
	return nil
}

func (u *user) checkMessages(publishers []*publisher) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, p := range publishers {
		if p.room != u.room {
			continue
		}
		for _, data := range p.confirmed {
			if n := u.heard[data]; n != 1 {
				return fmt.Errorf("a user in %s has got %s %d times; its breaks are %v", u.room, data, n, u.breaks)
			}
		}
	}
	return nil
}
