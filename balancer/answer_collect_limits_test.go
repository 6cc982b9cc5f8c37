package balancer

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestCollectedAnswerEndsItsPollAndFreesItsConnection(t *testing.T) {
	t.Parallel()
	for _, framing := range []string{"chunks", "cut"} {
		t.Run(framing, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				b, res, got, _ := pollInDrain(t, "1.1", framing, 5)
				if res.StatusCode != http.StatusOK || !strings.Contains(got, "/meta/connect") {
					t.Errorf("got %s %s, want a reply to the connect", res.Status, got)
				}
				for _, c := range b.fleet.Snapshot().Comets {
					b.until("nothing is left at "+c.Name, func() bool { return c.Load.Busy.Load() == 0 && resourcesOf(c).pool.NumConns() == 0 })
				}
			})
		})
	}
}

func TestCollectedAnswerWithALengthMayAnnounceTrailers(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		server := newFakeComet(t, "a", answerInFraming("length", "Trailer: Server-Timing\r\n", offerOfWebSocket))
		b := startWithFastPathIf(t, true, quickConfig(), server)
		if _, got := b.postInVersion("1.0", repeatedHandshake); !strings.Contains(got, fallbackAdvice) {
			t.Errorf("got %s, want %s in it", got, fallbackAdvice)
		}
	})
}

// The write timeout applies to each pause of the client, also while it takes the part that was collected.
func TestSlowClientGetsAllOfAnAnswerThatIsTooLongToCollect(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		sent := strings.Repeat(" ", maxCollectedAnswer) + offerOfWebSocket
		cfg := quickConfig()
		cfg.Limits.WriteTimeout = 3 * time.Second
		b := startWithComets(t, cfg, newFakeComet(t, "a", answerInFraming("chunks", "", sent)))
		conn := b.connection()
		io.WriteString(conn, strings.Replace(rawRequest(repeatedHandshake), "HTTP/1.1", "HTTP/1.0", 1))
		res, err := http.ReadResponse(bufio.NewReader(conn), nil)
		var got, n int64
		for ; err == nil; got += n {
			time.Sleep(time.Second)
			n, err = io.CopyN(io.Discard, res.Body, maxCollectedAnswer/8)
		}
		if got != int64(len(sent)) {
			t.Errorf("got %d bytes and then %v, want %d bytes", got, err, len(sent))
		}
	})
}

func TestAnswerThatAnnouncesTooMuchToCollectIsNotDelayed(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		b := startWithComets(t, quickConfig(), newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
			io.Copy(io.Discard, r.Body)
			w.Header().Set("Content-Length", fmt.Sprint(maxCollectedAnswer+1))
			w.Write(make([]byte, 2*maxBufferedAnswer))
			<-t.Context().Done()
		}))
		conn := b.connection()
		conn.SetDeadline(time.Now().Add(time.Second))
		io.WriteString(conn, rawRequest(repeatedHandshake))
		if _, err := conn.Read(make([]byte, 1)); err != nil {
			t.Errorf("got %v, want the beginning of the response", err)
		}
	})
}
