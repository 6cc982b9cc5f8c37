package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"golang.org/x/time/rate"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/store/engine"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// slowLink leads to a node whose responses come at 0.5 Mbit/s.
type slowLink struct{ engine.Dir }

func (s slowLink) InProcessConn() (net.Conn, error) {
	conn, err := s.Dir.InProcessConn()
	return slowConn{conn, rate.NewLimiter(62_500, 8<<10)}, err
}

type slowConn struct {
	net.Conn
	pace *rate.Limiter
}

func (c slowConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p[:min(len(p), c.pace.Burst())])
	return n, cmp.Or(err, c.pace.WaitN(context.Background(), n))
}

// The large message takes longer than a ping may, and than the first attempt would. NATS waits less long for the next chunk
// of the upload.
func TestMoveOverASlowLink(t *testing.T) {
	testenv.NeedRealTime(t)
	t.Parallel()
	from, to := newNode(t), newNode(t)
	must(from.fill(100).Append(t.Context(), "", store.Record{Channel: "/a/b", Message: bytes.Repeat([]byte("x"), 400_000)}))
	want := from.records()
	from.Engine = slowLink{engine.Dir(from.dir)}
	mustDo(t, from.moveTo(to))
	to.mustHave(want)
}

func TestPartsGrowOnlyWhileTheyComeQuickly(t *testing.T) {
	t.Parallel()
	for bytesPerSecond, want := range map[int]int{62_500: 32 << 10, 250_000: 128 << 10, 100_000_000: maxPartSize} {
		size := firstPartSize
		for range 10 {
			size = nextPartSize(size, time.Duration(size)*time.Second/time.Duration(bytesPerSecond), nil)
		}
		if size != want {
			t.Errorf("at %d bytes a second, parts have %d bytes, want %d", bytesPerSecond, size, want)
		}
	}
	if got := nextPartSize(maxPartSize, 0, errors.New("dropped")); got >= maxPartSize {
		t.Errorf("after a failure, a part has %d bytes, want fewer", got)
	}
}
