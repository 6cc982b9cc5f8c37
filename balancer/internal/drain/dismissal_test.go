package drain

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
)

func TestWhichResponseDismissesItsClient(t *testing.T) {
	t.Parallel()
	const (
		accepted = `{"channel":"/meta/connect","successful":true}`
		refused  = `{"channel":"/meta/connect","successful":false}`
		lost     = `{"channel":"/meta/connect","successful":false,"advice":{"reconnect":"handshake"}}`
	)
	for name, c := range map[string]struct {
		reply                                  string
		usesAck, hasMessages, isLate, isShared bool
		want                                   bool
		polls, forced                          int64
	}{
		"with messages":                   {reply: accepted, hasMessages: true, want: true, polls: 1},
		"all is acknowledged":             {reply: accepted, usesAck: true, want: true, polls: 1},
		"messages await their ack":        {reply: accepted, usesAck: true, hasMessages: true},
		"the same when time is up":        {reply: accepted, usesAck: true, hasMessages: true, isLate: true, want: true, polls: 1, forced: 1},
		"the connect is refused":          {reply: refused},
		"the comet dismisses the client":  {reply: lost, polls: 1},
		"other servers share the session": {reply: accepted, isShared: true},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) { f.sharesSessions = c.isShared }, func(t *testing.T, f *fixture) {
				f.drain(f.a)
				if c.isLate {
					pass(59 * time.Second)
				}
				p := f.pollOf(1)
				if c.usesAck {
					p.Connect = f.message(`{"id":"1","channel":"/meta/connect","ext":{"ack":3}}`)
				}
				response := Response{ConnectReply: f.message(c.reply), HasOnlyReplies: !c.hasMessages}
				got, _ := f.PlanPoll(p).Dismissal.Conclude(p.Keys, p.To, response)
				if s := f.Status(f.a); got != c.want || s.Polls != c.polls || s.Forced != c.forced {
					t.Errorf("got %v with %d polls and %d forced, want %v with %d and %d", got, s.Polls, s.Forced, c.want, c.polls, c.forced)
				}
			})
		})
	}
}

func TestOldSessionsAreDisconnectedLaterAndInBoundedNumber(t *testing.T) {
	run(t, nil, func(t *testing.T, f *fixture) {
		f.drain(f.a)
		ds := f.PlanPoll(f.pollOf(1)).Dismissal
		var sent atomic.Int64
		disconnect := func(at *fleet.Comet) {
			if at == f.a {
				sent.Add(1)
			}
		}
		wantSent := func(after time.Duration, want int64) {
			t.Helper()
			pass(after)
			if got := sent.Load(); got != want {
				t.Errorf("got %d disconnects after another %v, want %d", got, after, want)
			}
		}
		ds.DisconnectLater(disconnect)
		wantSent(time.Second, 0)
		scheduled := 1
		for scheduled <= maxDisconnects && ds.DisconnectLater(disconnect) {
			scheduled++
		}
		if scheduled != maxDisconnects {
			t.Errorf("got %d scheduled disconnects, want %d", scheduled, maxDisconnects)
		}
		wantSent(time.Second-time.Nanosecond, 0)
		wantSent(time.Nanosecond, 1)
		wantSent(time.Second, maxDisconnects)
	})
}
