package comet

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// stallLink fills the connection of a link that listens on /b and does not read. It returns the number of messages.
func (f *fixture) stallLink(link *wsClient) (messages int) {
	f.tb.Helper()
	session := f.session(link.id)
	isStalled := func() bool {
		session.mu.Lock()
		defer session.mu.Unlock()
		unwritten, _ := session.mailbox.Unwritten()
		return unwritten > 0
	}
	for ; !isStalled(); messages++ {
		if err := f.channel("/b").Publish(nil, strings.Repeat("x", 1000)); err != nil {
			f.tb.Fatal(err)
		}
		synctest.Wait()
	}
	return messages
}

const publishOnB = `[{"channel":"/b","clientId":"%","id":"1","data":1}]`

func TestConfirmationWaitsUntilTheLinkHasWritten(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	for name, prepare := range map[string]func(*fixture) (publish func()){
		"long-polling": func(f *fixture) func() {
			id := f.connected()
			return func() { mustHold(f.tb, f.post(id, publishOnB), `"successful":true`) }
		},
		"WebSocket": func(f *fixture) func() {
			c := f.ws().shake()
			return func() {
				c.say(publishOnB)
				mustHold(f.tb, c.hear(), `"successful":true`)
			}
		},
		"API": func(f *fixture) func() {
			return func() {
				messages, _ := bayeux.Parse([]byte(`{"channel":"/b","data":1}`))
				if _, err := f.Publish(f.tb.Context(), &messages[0], ""); err != nil {
					f.tb.Error(err)
				}
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				f, _ := startCloud(t, nil)
				link, publish := f.counting(), prepare(f)
				link.say(hasReceived(0))
				link.hear()
				mustTake := func(what string, want time.Duration) {
					t.Helper()
					began := time.Now()
					publish()
					if took := time.Since(began); took.Round(10*time.Millisecond) != want {
						t.Errorf("%s: the confirmation took %v, want %v", what, took, want)
					}
				}
				hear := func(messages int) {
					for range messages {
						link.hear()
					}
				}
				mustTake("with a prompt link", 0)
				hear(1)

				waiting := f.stallLink(link)
				mustTake("with a stalled link", forwardTimeout)
				mustTake("with a late link", 0)
				hear(waiting + 2)
				synctest.Wait()

				waiting = f.stallLink(link)
				caughtUp := make(chan struct{})
				time.AfterFunc(40*time.Millisecond, func() { hear(waiting + 1); close(caughtUp) })
				mustTake("with a link that has caught up, and pauses again", 40*time.Millisecond)
				<-caughtUp

				f.stallLink(link)
				time.AfterFunc(20*time.Millisecond, func() { link.Close() })
				mustTake("with a link that breaks", 20*time.Millisecond)
			})
		})
	}
}

func TestSocketIsReadWhileItsConfirmationWaits(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f, _ := startCloud(t, nil)
		link, publisher, other, subscriber := f.counting(), f.ws().shake(), f.ws().shake(), f.ws().shake("/local")
		f.stallLink(link)
		began := time.Now()
		publisher.say(publishOnB)
		publisher.say(`[{"channel":"/local","clientId":"%","id":"2","data":2}]`)
		mustHold(t, subscriber.hear(), `"data":2`)
		other.say(`[{"channel":"/unobserved","clientId":"%","data":3}]`)
		mustHold(t, other.hear(), `"successful":true`)
		if took := time.Since(began); took > forwardTimeout/2 {
			t.Errorf("publishes that no link gets took %v", took)
		}
		mustHold(t, publisher.hear(), `"id":"1"`)
		mustHold(t, publisher.hear(), `"id":"2"`)
	})
}

func TestConfirmationsWaitForTheSlowestLink(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f, _ := startCloud(t, nil)
		slow, one, other := f.counting(), f.ws().shake(), f.ws().shake()
		f.stallLink(slow)
		f.counting()
		began := time.Now()
		for _, c := range []*wsClient{one, one, other} {
			c.say(publishOnB)
			synctest.Wait()
		}
		for _, c := range []*wsClient{one, one, other} {
			mustHold(t, c.hear(), `"successful":true`)
			if took := time.Since(began); took.Round(10*time.Millisecond) != forwardTimeout {
				t.Errorf("a confirmation took %v, want %v", took, forwardTimeout)
			}
		}
	})
}
