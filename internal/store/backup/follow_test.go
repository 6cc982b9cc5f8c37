package backup

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/comet/store/jetstream"
	"github.com/halleycomet/halley/internal/test/storetest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// observed returns the warnings of a comet that gets the option.
func observed() (*observer.ObservedLogs, func(*jetstream.Config)) {
	core, logs := observer.New(zap.WarnLevel)
	return logs, func(cfg *jetstream.Config) { cfg.Log = zap.New(core) }
}

func awaitCannotFollow(t *testing.T, comet store.Store, logs *observer.ObservedLogs) {
	t.Helper()
	testenv.Until(t, storetest.Patience, "a warning", func() bool { return logs.FilterMessageSnippet("cannot follow").Len() > 0 })
	awaitError(t, comet, store.ErrMoved)
}

// awaitLogAt returns when a comet's appends arrive in a store.
func awaitLogAt(s site, comet store.Store) {
	s.Helper()
	l, n := s.link(), 0
	testenv.Until(s, storetest.Patience, "the comet appends to "+s.URLs[0], func() bool {
		n++
		_, err := comet.Append(s.Context(), fmt.Sprint(s.URLs, n), entry(n).Record)
		return err == nil && must(l.info(s.Context())).State.Msgs > 0
	})
}

func TestCometFollowsItsLogOnAndBack(t *testing.T) {
	t.Parallel()
	first, second, third := newNATS(t, &server.Options{}), newNATS(t, &server.Options{}), newNATS(t, &server.Options{})
	logs, observe := observed()
	comet := first.fill(3, observe)
	follower, from := storetest.Follow(t, comet, storetest.Span(t, comet).Start, nil), first
	for _, to := range []site{second, third, first} {
		must(Move(t.Context(), from.Address, to.Address, to.URLs[0], noProgress))
		awaitLogAt(to, comet)
		want := to.records()
		storetest.Same(t, "Follow", follower.Wait(t, len(want))[:len(want)], want)
		isWarned := func() bool {
			return logs.FilterMessageSnippet("follows it").FilterField(zap.String("store", to.URLs[0])).Len() > 0
		}
		if isConfigured := to.URLs[0] == first.URLs[0]; !isConfigured {
			testenv.Until(t, storetest.Patience, "a warning", isWarned)
		} else if isWarned() {
			t.Error("the comet warns about the store of its setting")
		}
		from = to
	}
}

// The operator's name for the new store may lead elsewhere from a comet's machine.
func TestCometFollowsOnlyToItsLogAndWithoutCredentials(t *testing.T) {
	t.Parallel()
	for name, nameOf := range map[string]func(from, to, other site) string{
		"another store": func(_, _, other site) string { return other.URLs[0] },
		"the old store": func(from, _, _ site) string { return strings.Replace(from.URLs[0], "127.0.0.1", "localhost", 1) },
		"credentials":   func(_, to, _ site) string { return strings.Replace(to.URLs[0], "//", "//CREDENTIALS@", 1) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			from, to, other := newNATS(t, &server.Options{}), newNATS(t, &server.Options{}), newNATS(t, &server.Options{})
			logs, observe := observed()
			comet := from.fill(3, observe)
			must(Move(t.Context(), from.Address, to.Address, nameOf(from, to, other), noProgress))
			awaitCannotFollow(t, comet, logs)
			if other.info() != nil {
				t.Error("the comet has created a log in another store")
			}
		})
	}
}

func TestCometDoesNotSendItsTokenToTheNewStore(t *testing.T) {
	t.Parallel()
	from, to := newNATS(t, &server.Options{Authorization: "s3cret"}), newNATS(t, &server.Options{Authorization: "s3cret"})
	from.Token, to.Token = "s3cret", "s3cret"
	logs, observe := observed()
	comet := from.fill(3, observe, func(cfg *jetstream.Config) { cfg.Token = "s3cret" })
	must(Move(t.Context(), from.Address, to.Address, to.URLs[0], noProgress))
	awaitCannotFollow(t, comet, logs)
}

// Other comets must know that before one of them can reach the new store.
func TestCometKnowsOfAMoveFromItsStart(t *testing.T) {
	t.Parallel()
	from := newNode(t)
	comet := from.fill(3)
	must(Move(t.Context(), from.Address, newNode(t).Address, "", at("loading", func() { awaitError(t, comet, store.ErrMoved) })))
}
