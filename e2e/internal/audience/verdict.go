//go:build e2e

package audience

import (
	"errors"
	"fmt"
	"slices"

	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/e2e/internal/delivery"
)

// ExpectNothingLost stops the publishers. It fails the test unless each user has kept its session and got each confirmed
// message once. Only a WebSocket that a stopping balancer closes may break, and only publishes on it may fail.
func (a *Audience) ExpectNothingLost() {
	t := a.t
	t.Helper()
	var confirmed, failed int
	inRoom := map[string][]delivery.Series{}
	for _, p := range a.publishers {
		p.finish(t.Context())
		series := p.Series()
		inRoom[p.room] = append(inRoom[p.room], series)
		confirmed += len(series.Confirmed)
		failed += p.Sent() - len(series.Confirmed)
		if len(p.failures) > 0 || len(series.Confirmed) == 0 {
			t.Errorf("%s, %s: %d publishes were confirmed, and these have failed: %v", p.room, p.way, len(series.Confirmed), p.failures)
		}
	}
	var troubles []error
	for _, u := range a.users {
		if err := errors.Join(u.reader.Await(t, inRoom[u.room]...).ErrUnlessContinued(), u.checkBreaks()); err != nil {
			troubles = append(troubles, err)
		}
	}
	if len(troubles) > 0 {
		t.Errorf("%d of %d users had trouble, for example:\n%v", len(troubles), len(a.users), errors.Join(troubles[:min(len(troubles), 10)]...))
	}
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

func (u *user) checkBreaks() error {
	if breaks := u.listBreaks(); slices.ContainsFunc(breaks, func(err error) bool { return !isClosedByBalancer(err) }) {
		return fmt.Errorf("%s had the breaks %v", u.reader.Name, breaks)
	}
	return nil
}
