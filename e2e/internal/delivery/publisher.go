package delivery

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/wire"
)

// Message is the data of a publish. Each publisher numbers its messages from 1.
type Message struct {
	By  string `json:"by"`
	N   int    `json:"n"`
	Pad string `json:"pad,omitempty"`
}

// String returns the message as JSON.
func (m Message) String() string {
	text, _ := json.Marshal(m) // Strings and numbers always have an encoding.
	return string(text)
}

// Series is what one publisher has sent.
type Series struct {
	By        string
	Confirmed []int // in rising order
}

// Config describes a publisher.
type Config struct {
	// Name tells the publisher's messages from those of others.
	Name string
	// Publish sends a message, and returns nil when it is confirmed.
	Publish func(Message) error
	// Pause is the usual time from one message to the next.
	Pause time.Duration
	// Pad is added to each message.
	Pad string
	// Readers are those that the publisher slows down for.
	Readers []*Reader
	// OnFailure says what follows a publish that fails.
	OnFailure OnFailure
}

// OnFailure is a publisher's reaction to a failed publish.
type OnFailure int

const (
	// FailTest fails the test, and ends the publisher.
	FailTest OnFailure = iota
	// End ends the publisher. It is for one whose comet is going to die.
	End
	// GoOn goes on with the next number.
	GoOn
)

// Through returns a Config.Publish for a channel. The client must have a session.
func Through(w *wire.Client, channel string) func(Message) error {
	return func(m Message) error {
		reply, err := w.Publish(channel, m.String())
		if err == nil && !reply.Successful {
			err = errors.New(reply.Error)
		}
		return err
	}
}

const (
	// maxLag is how old the oldest message may be that a reader is waiting for, before the publisher slows down.
	maxLag = 500 * time.Millisecond
	// slowPause is the pause while a reader lags. A publisher never stops altogether, because the reader may be moving,
	// and messages are to cross its move.
	slowPause = 200 * time.Millisecond
)

// Publisher sends one message after another, and repeats none.
type Publisher struct {
	cfg  Config
	stop func()

	mu sync.Mutex
	// Guarded by mu.
	sent        int
	confirmed   []int
	confirmedAt []time.Time
}

// Start publishes until [Publisher.Stop] is called or the test ends.
func Start(tb testing.TB, cfg Config) *Publisher {
	p := &Publisher{cfg: cfg}
	stopping := make(chan struct{})
	var running sync.WaitGroup
	p.stop = sync.OnceFunc(func() {
		close(stopping)
		running.Wait()
	})
	tb.Cleanup(p.stop)
	running.Go(func() {
		for isLast := false; ; {
			next := time.After(p.pause())
			err := p.publishNext()
			if err != nil && cfg.OnFailure == FailTest && tb.Context().Err() == nil {
				tb.Error(err)
			}
			if isLast || (err != nil && cfg.OnFailure != GoOn) {
				return
			}
			select {
			case <-next:
			case <-stopping:
				isLast = true
			case <-tb.Context().Done():
				return
			}
		}
	})
	return p
}

// Stop publishes one more message, and returns when that has its reply. A client that has subscribed before the call is
// therefore owed the last message.
func (p *Publisher) Stop() { p.stop() }

// Sent returns how many messages the publisher has sent, whether or not they were confirmed.
func (p *Publisher) Sent() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.sent
}

// Series returns what has been confirmed so far.
func (p *Publisher) Series() Series {
	p.mu.Lock()
	defer p.mu.Unlock()
	return Series{By: p.cfg.Name, Confirmed: slices.Clip(p.confirmed)}
}

func (p *Publisher) publishNext() error {
	p.mu.Lock()
	p.sent++
	n := p.sent
	p.mu.Unlock()
	if err := p.cfg.Publish(Message{By: p.cfg.Name, N: n, Pad: p.cfg.Pad}); err != nil {
		return fmt.Errorf("%s cannot publish number %d: %w", p.cfg.Name, n, err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.confirmed = append(p.confirmed, n)
	p.confirmedAt = append(p.confirmedAt, time.Now())
	return nil
}

func (p *Publisher) pause() time.Duration {
	if slices.ContainsFunc(p.cfg.Readers, p.isLagging) {
		return max(p.cfg.Pause, slowPause)
	}
	return p.cfg.Pause
}

// isLagging looks only beyond the reader's highest number, so messages that it has missed do not count for ever.
func (p *Publisher) isLagging(r *Reader) bool {
	highest := r.Highest(p.cfg.Name)
	p.mu.Lock()
	defer p.mu.Unlock()
	awaited, _ := slices.BinarySearch(p.confirmed, highest+1)
	return awaited < len(p.confirmed) && time.Since(p.confirmedAt[awaited]) > maxLag
}
