//go:build e2e

package audience

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/e2e/internal/delivery"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

type publishFunc func(ctx context.Context, channel string, data bayeux.RawJSON) error

// publisher sends messages to a room, and finds out which of its failures a stopping balancer explains. Its fields belong
// to its goroutine until it has stopped.
type publisher struct {
	*delivery.Publisher
	way     string
	room    string
	publish publishFunc
	socket  *user // nil unless it publishes on a WebSocket
	pause   time.Duration

	dialsBefore uint64  // at the last confirmed publish
	undecided   []error // the failures since then
	failures    []error // These are all but those that a closed WebSocket explains.
}

func (p *publisher) start(t *testing.T, pause time.Duration, readers []*delivery.Reader) {
	p.pause = pause
	p.dialsBefore = p.socket.countDials()
	p.Publisher = delivery.Start(t, delivery.Config{
		Name: p.way, Pause: pause, Readers: readers, OnFailure: delivery.GoOn,
		Publish: func(m delivery.Message) error { return p.send(t.Context(), bayeux.RawJSON(m.String())) },
	})
}

// send publishes data. A confirmation decides on the failures before it.
func (p *publisher) send(ctx context.Context, data bayeux.RawJSON) error {
	dials := p.socket.countDials()
	if err := p.publish(ctx, p.room, data); err != nil {
		p.undecided = append(p.undecided, fmt.Errorf("at %s: %w", time.Now().Format(time.StampMilli), err))
		return err
	}
	isSameSocket := p.socket.countDials() == p.dialsBefore
	if isSameSocket || slices.ContainsFunc(p.undecided, isClosedOtherwise) {
		p.failures = append(p.failures, p.undecided...)
	}
	p.undecided = nil
	p.dialsBefore = dials
	return nil
}

// finish stops the publisher. If its last publish has failed, it goes on until one is confirmed.
func (p *publisher) finish(ctx context.Context) {
	const maxFailuresAtEnd = 100
	p.Stop()
	for len(p.undecided) > 0 && len(p.undecided) <= maxFailuresAtEnd {
		time.Sleep(p.pause)
		_ = p.send(ctx, `"end"`) // A failure is among the undecided ones.
	}
	p.failures = append(p.failures, p.undecided...)
}

// countDials shows whether a WebSocket was replaced. The client reports no break for one that closes between two connects.
func (u *user) countDials() uint64 {
	if u == nil {
		return 0
	}
	return u.dials.Load()
}

// publishThroughAPI keeps its connection alive, as a backend does.
func publishThroughAPI(cfg Config) publishFunc {
	web := &http.Client{Transport: &http.Transport{DialContext: cfg.Dial}, Timeout: proc.Patience}
	url := strings.TrimSuffix(cfg.URL, "/cometd") + "/halley/v1/publish"
	return func(ctx context.Context, channel string, data bayeux.RawJSON) error {
		body := fmt.Sprintf(`{"channel":%q,"data":%s}`, channel, data)
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
		if err != nil {
			return err
		}
		request.Header.Set("Authorization", "Bearer "+cfg.APIToken)
		response, err := web.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		if response.StatusCode != http.StatusOK {
			return fmt.Errorf("%s: %s", response.Status, text)
		}
		return err
	}
}
