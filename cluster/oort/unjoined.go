package oort

import (
	"errors"
	"fmt"
	"net"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux/client"
)

// A configured comet that has not joined is logged, because its URL may be misspelt and only the
// operator can tell.
const (
	// unjoinedGrace is how long such a comet may take to start or restart before the first warning.
	// It is also the minimum time between warnings.
	unjoinedGrace = 5 * time.Second
	// unjoinedEvery is how often the same warning is repeated.
	unjoinedEvery = time.Minute
)

// lastWarning records the last warning logged for a link.
type lastWarning struct {
	at   time.Time // zero: nothing
	kind string
}

// isJoinedOrDuplicate reports whether the comet is joined, by this link or by another.
func (s State) isJoinedOrDuplicate() bool { return s == Joined || s == Duplicate }

// isDue reports whether to warn now about an error of this kind, and when to check again.
func (w lastWarning) isDue(now, unjoined time.Time, kind string) (say bool, again time.Duration) {
	if d := unjoinedGrace - now.Sub(unjoined); d > 0 {
		return false, d
	}
	if w.at.IsZero() {
		return true, unjoinedGrace
	}
	wait := unjoinedEvery
	if kind != w.kind {
		wait = unjoinedGrace
	}
	if d := wait - now.Sub(w.at); d > 0 {
		// The reason may change before that.
		return false, min(d, unjoinedGrace)
	}
	return true, unjoinedGrace
}

// warnUnjoined logs a configured comet that is not joined, and returns when to check again (0: never). The lock is held.
func (c *Cloud) warnUnjoined(l *link, now time.Time) time.Duration {
	if !l.static || l.state == Closed || l.state.isJoinedOrDuplicate() {
		return 0
	}
	why := l.whyUnjoined()
	kind := errorKind(why)
	say, again := l.warned.isDue(now, l.unjoinedSince, kind)
	if say {
		l.warned = lastWarning{at: now, kind: kind}
		c.log.Warn("a configured comet is not joined; tried on", zap.String("url", l.url),
			zap.Duration("since", now.Sub(l.unjoinedSince).Round(time.Second)), zap.Error(why))
	}
	return again
}

// whyUnjoined is what keeps the link from being joined. The lock is held.
func (l *link) whyUnjoined() error {
	switch {
	case l.state == Handshaken && l.peerID == "":
		return errors.New("a Bayeux server that does not speak Oort")
	case l.state == Handshaken:
		return fmt.Errorf("it has not linked back to %s", l.cloud.self.url)
	case l.state == Joining:
		return errors.New("it has not accepted the join")
	case l.lastErr != nil:
		return l.lastErr
	}
	return errors.New("no answer yet")
}

// errorKind returns an error's text without the connection's addresses, whose ports change with each
// attempt.
func errorKind(err error) string {
	var op *net.OpError
	if errors.As(err, &op) {
		return op.Op + ": " + op.Err.Error()
	}
	return err.Error()
}

// onRetry records why an attempt failed. An untrusted certificate will not fix itself, so it is logged
// for every link, configured or not, once per run of such failures. If the comet has shown signs of
// life meanwhile, the next attempt starts at once.
func (l *link) onRetry(err error) {
	l.cloud.mu.Lock()
	defer l.cloud.mu.Unlock()
	before := client.IsCertificateError(l.lastErr)
	if client.IsCertificateError(err) && !before {
		l.cloud.log.Warn("the certificate of a comet is not trusted, so there is no link to it; tried on",
			zap.String("url", l.url), zap.Error(err))
	}
	l.lastErr, l.handshakeSent = err, time.Time{}
	l.handleRefusal(err)
	if l.dialNow {
		l.cloud.restartLink(l)
	}
	l.cloud.wakeRun()
}
