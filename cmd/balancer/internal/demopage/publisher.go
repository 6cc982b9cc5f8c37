package demopage

import (
	"context"
	"crypto/tls"
	"net"
	"strconv"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/internal/net/testhook"
)

// A number is published every publishInterval, for publishAfterView after the page was last viewed. Failovers are much
// shorter than that interval, so fastInterval is used for fastAfterFault after a fault.
const (
	publishInterval  = 250 * time.Millisecond
	publishAfterView = 30 * time.Second
	fastInterval     = 10 * time.Millisecond
	fastAfterFault   = time.Second
)

// rangeSize is the size of each process's range of numbers. The range derives from the second in which the
// process started, so clients can tell its numbers from those of an earlier balancer, another balancer or
// any other publisher. JavaScript can represent them until the year 2106.
const rangeSize = 1 << 20

// isOwnNumber reports whether n is in this process's range. It is called with mu held.
func (s *Show) isOwnNumber(n int64) bool { return n/rangeSize == s.number/rangeSize }

// publishNumbers publishes one number after the other, until ctx ends.
func (s *Show) publishNumbers(ctx context.Context) {
	cfg := client.DefaultConfig(s.url)
	cfg.Transports, cfg.Proxy, cfg.TLS = []client.Transport{client.LongPolling}, nil, unverifiedTLSConfig()
	cfg.BackoffMin = time.Second // as in CometD's clients
	cfg.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		return testhook.Dial(ctx, &net.Dialer{LocalAddr: s.dialer.SourceAddr(maxVisitors)}, network, address)
	}
	cfg.OnHandshake = func(r client.Reply) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.publisher = r.ClientID
	}
	c, err := client.New(cfg)
	if err != nil {
		s.log.Error("publishing for the demo page failed", zap.Error(err))
		return
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if err := c.Run(ctx); err != nil {
			s.log.Error("no longer publishing for the demo page", zap.Error(err))
		}
	}()
	defer func() { <-ended }()
	n, taken := int64(0), true
	var last time.Time // when the last number was accepted; zero while nobody is watching
	for {
		select {
		case <-time.After(s.nextInterval()):
		case <-s.faulted:
		case <-ctx.Done():
			return
		}
		// A number that is not known to have been accepted is published again.
		if !s.viewedWithin(publishAfterView) {
			last = time.Time{}
			continue
		}
		if taken {
			s.mu.Lock()
			s.number++
			n = s.number
			s.mu.Unlock()
		}
		taken = c.Publish(ctx, numbersChannel, bayeux.RawJSON(strconv.FormatInt(n, 10))) == nil
		if taken {
			s.mu.Lock()
			s.confirmed = n
			s.mu.Unlock()
			now := time.Now()
			if !last.IsZero() {
				s.recordPublishOutage(now, now.Sub(last))
			}
			last = now
		}
	}
}

// nextInterval returns the time until the next number.
func (s *Show) nextInterval() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.fault.last) < fastAfterFault {
		return fastInterval
	}
	return publishInterval
}

// unverifiedTLSConfig returns a TLS configuration that skips verification, since the server is this process.
func unverifiedTLSConfig() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: true} //nolint:gosec // the connection does not leave this machine
}
