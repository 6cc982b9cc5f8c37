package comet_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// deliver queues n plain messages for a user, each with so many bytes of data.
func (r *reader) deliver(u *user, n, size int) {
	r.w.Helper()
	session := r.Session(u.id)
	for range n {
		r.w.must(session.Deliver("/plain", strings.Repeat("z", size)))
	}
}

// pollingUserBetweenPolls returns a client whose poll has been answered with one message, which it has yet to read.
func (w *world) pollingUserBetweenPolls(r *reader, subscription string) (u *user, sent []int) {
	u = w.user().join(r, false, subscription)
	w.settle()
	return u, r.publish(subscription, 1)
}

// leaveAnswerUnread has a client ask for a message of this size, and never read it.
func (w *world) leaveAnswerUnread(r *reader, size int) {
	u := w.plainUser().join(r, false)
	w.settle()
	r.deliver(u, 1, 1) // ends the poll that is held
	synctest.Wait()
	r.deliver(u, 1, size)
	conn, err := u.host.DialContext(w.Context(), "tcp", r.host.Addr(80))
	w.must(err)
	body := `[{"channel":"/meta/connect","clientId":"` + u.id + `"}]`
	_, err = fmt.Fprintf(conn, "POST /cometd HTTP/1.1\r\nHost: comet\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
	w.must(err)
	u.leave()
}

// The positions in a client's next connect must name all that was queued, so its answer is whole even when memory is short.
func TestAnswersWithDurableMessagesAreNotShortened(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		r := w.comet(func(c *comet.Config) { c.MaxTotalQueueBytes = 8 << 20 })
		w.leaveAnswerUnread(r, 2<<20)
		u, want := w.pollingUserBetweenPolls(r, "/d/x")
		for range 20 {
			r.deliver(u, 1, 20_000)
			want = append(want, r.publish("/d/x", 1)...)
		}
		before := u.connectReplies()
		w.settle()
		w.equal("messages, doubles and gaps", []any{u.got, u.doubles, len(u.gaps)}, []any{want, 0, 0})
		w.equal("answers, with the one that was on its way", u.connectReplies()-before, 2)
	})
}

// With FullQueueDrop, the largest queue keeps its durable messages, because its cursor has moved past them.
func TestLargestQueueDropsNoDurableMessage(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		r := w.comet(func(c *comet.Config) {
			c.MaxQueueBytes, c.MaxTotalQueueBytes = 1<<20, 1<<20
			c.FullQueue = comet.FullQueueDrop
		})
		u, want := w.pollingUserBetweenPolls(r, "/d/x")
		want = append(want, r.publish("/d/x", 3)...)
		r.deliver(u, 30, 20_000)
		if r.count("drops_total", "total_bytes") == 0 {
			t.Fatal("no message was dropped")
		}
		want = append(want, r.publish("/d/x", 1)...)
		w.settle()
		w.equal("messages and gaps", []any{u.got, len(u.gaps)}, []any{want, 0})
	})
}
