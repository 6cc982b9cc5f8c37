//go:build e2e

package audience

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

type publishFunc func(ctx context.Context, channel string, data bayeux.RawJSON) error

// publisher sends numbered messages to a room, and repeats none. Its results are read after it has stopped.
type publisher struct {
	way     string
	room    string
	publish publishFunc
	socket  *user // nil unless it publishes on a WebSocket

	sent      int
	confirmed []bayeux.RawJSON
	failures  []error // These are all but those that a closed WebSocket explains.
}

// run ends with a confirmed publish after isOver is set, or when ctx ends.
func (p *publisher) run(ctx context.Context, pause time.Duration, isOver *atomic.Bool) {
	const maxFailuresAtEnd = 100
	var failures []error // since the last confirmation
	dialsBefore := p.socket.countDials()
	for ctx.Err() == nil {
		p.sent++
		data := bayeux.String(fmt.Sprint(p.way, " ", p.sent))
		dials := p.socket.countDials()
		if err := p.publish(ctx, p.room, data); err != nil {
			failures = append(failures, fmt.Errorf("at %s: %w", time.Now().Format(time.StampMilli), err))
		} else {
			p.confirmed = append(p.confirmed, data)
			isSameSocket := p.socket.countDials() == dialsBefore
			if isSameSocket || slices.ContainsFunc(failures, isClosedOtherwise) {
				p.failures = append(p.failures, failures...)
			}
			failures = nil
			dialsBefore = dials
		}
		if isOver.Load() && (len(failures) == 0 || len(failures) > maxFailuresAtEnd) {
			break
		}
		time.Sleep(pause/2 + rand.N(pause))
	}
	p.failures = append(p.failures, failures...)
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
