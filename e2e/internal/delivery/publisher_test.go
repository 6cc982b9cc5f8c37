package delivery

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestPublisherSlowsDownWhileAReaderLags(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		var isAway atomic.Bool
		prompt, absent := new(Reader), new(Reader)
		p := Start(t, Config{Name: "a", Pause: 10 * time.Millisecond, Readers: []*Reader{prompt, absent}, Publish: func(m Message) error {
			prompt.Hear([]byte(m.String()))
			if !isAway.Load() {
				absent.Hear([]byte(m.String()))
			}
			return nil
		}})
		for _, step := range []struct {
			isAway bool
			want   int
		}{{false, 100}, {true, 5}, {false, 100}} {
			isAway.Store(step.isAway)
			time.Sleep(time.Second + time.Millisecond)
			before := p.Sent()
			time.Sleep(time.Second)
			if got := p.Sent() - before; got != step.want {
				t.Errorf("a reader is away: %t; got %d messages a second, want %d", step.isAway, got, step.want)
			}
		}
	})
}

func TestPublisherSkipsAFailedNumberAndEndsWithOneMore(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		p := Start(t, Config{Name: "a", Pause: time.Second, OnFailure: GoOn, Publish: func(m Message) error {
			if m.N == 2 {
				return errors.New("refused")
			}
			return nil
		}})
		time.Sleep(2500 * time.Millisecond)
		p.Stop()
		if got, want := p.Series().Confirmed, []int{1, 3, 4}; !slices.Equal(got, want) {
			t.Errorf("got the confirmed numbers %v, want %v", got, want)
		}
	})
}

// errorCounter is a test that only counts its errors.
type errorCounter struct {
	testing.TB
	errors atomic.Int32
}

func (c *errorCounter) Error(...any) { c.errors.Add(1) }

func TestFailedPublishEndsThePublisher(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		for reaction, want := range map[OnFailure]int32{FailTest: 1, End: 0} {
			test := &errorCounter{TB: t}
			p := Start(test, Config{Pause: time.Second, OnFailure: reaction, Publish: func(Message) error { return errors.New("refused") }})
			time.Sleep(time.Minute)
			if got := test.errors.Load(); got != want || p.Sent() != 1 {
				t.Errorf("reaction %d: got %d errors after %d publishes, want %d after one", reaction, got, p.Sent(), want)
			}
		}
	})
}
