package object

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/halleycomet/halley/cluster/oort"
)

// primaryGrace is how long the first calls wait for the others' roles, which may still be on their way.
const primaryGrace = time.Second

// ErrNoPrimary means that no comet is known to be the primary. The call was not sent.
var ErrNoPrimary = errors.New("no primary")

// PrimaryService is a [Service] that one comet provides for all, like CometD's OortPrimaryService. The program says which
// comet that is. There is no election: while it is away, calls fail. Its name is also taken as that of an [Object].
type PrimaryService[P, R any] struct {
	service   *Service[P, R]
	roles     *Object[bool]
	seen      <-chan struct{}  // closed when there has been a primary
	graceEnds func() time.Time // primaryGrace after the first call
}

// NewPrimaryService joins the service of that name. Only the primary's handler is called. The cloud may be nil.
func NewPrimaryService[P, R any](cloud *oort.Cloud, name string, primary bool, handler Handler[P, R], options ...Option) (*PrimaryService[P, R], error) {
	if !primary {
		handler = nil
	}
	service, err := NewService(cloud, name, handler, options...)
	if err != nil {
		return nil, err
	}
	roles, err := NewObject(cloud, name, primary)
	if err != nil {
		service.Close()
		return nil, err
	}
	seen := make(chan struct{})
	see := sync.OnceFunc(func() { close(seen) })
	roles.Listen(func(c Change[bool]) {
		if c.New {
			see()
		}
	})
	return &PrimaryService[P, R]{service, roles, seen, sync.OnceValue(func() time.Time { return time.Now().Add(primaryGrace) })}, nil
}

// Primary returns the Oort URL of the primary, if one is known. Of several it is the lowest; CometD's servers may take
// another.
func (s *PrimaryService[P, R]) Primary() (url string, ok bool) {
	for owner, primary := range s.roles.All() {
		if primary {
			return owner, true
		}
	}
	return "", false
}

// Call is [Service.Call] to the primary. Without one, it fails with [ErrNoPrimary]: at once, except that the first calls
// wait a second for one. A primary that was killed counts for about 10 s more, and calls to it time out.
func (s *PrimaryService[P, R]) Call(ctx context.Context, parameter P) (result R, err error) {
	if err := s.service.awaitCloud(ctx); err != nil {
		return result, err
	}
	deadline := s.graceEnds()
	url, ok := s.Primary()
	if wait := time.Until(deadline); !ok && wait > 0 && s.service.cloud != nil {
		select {
		case <-s.seen:
		case <-time.After(wait):
		case <-ctx.Done():
			return result, ctx.Err()
		}
		url, ok = s.Primary()
	}
	if !ok && !s.service.isClosed() {
		return result, ErrNoPrimary
	}
	return s.service.Call(ctx, url, parameter)
}

// Close is [Service.Close]. If this comet was the primary, the others learn that it is no longer.
func (s *PrimaryService[P, R]) Close() {
	s.roles.Close()
	s.service.Close()
}

// PrimaryLong is a counter in the memory of one comet, like CometD's OortPrimaryLong; see [PrimaryService]. Its value is
// lost with that comet. So numbers stay unique only if the next primary begins above all that were given out.
type PrimaryLong struct{ service *PrimaryService[int64, int64] }

// NewPrimaryLong joins the counter of that name. On the primary it begins at initial. The cloud may be nil.
func NewPrimaryLong(cloud *oort.Cloud, name string, primary bool, initial int64) (*PrimaryLong, error) {
	var value atomic.Int64
	value.Store(initial)
	service, err := NewPrimaryService(cloud, name, primary, func(_ context.Context, _ string, delta int64) (int64, error) {
		return value.Add(delta) - delta, nil // CometD expects the value before
	})
	if err != nil {
		return nil, err
	}
	return &PrimaryLong{service}, nil
}

// Add adds delta and returns the new value. With 0 it only reads. The errors are those of [PrimaryService.Call].
func (l *PrimaryLong) Add(ctx context.Context, delta int64) (int64, error) {
	old, err := l.service.Call(ctx, delta)
	if err != nil {
		return 0, err
	}
	return old + delta, nil
}

// Primary is [PrimaryService.Primary].
func (l *PrimaryLong) Primary() (url string, ok bool) { return l.service.Primary() }

// Close is [PrimaryService.Close].
func (l *PrimaryLong) Close() { l.service.Close() }
