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

// answerInFraming responds with a body in one of the framings of HTTP. The framing "cut" lacks its last chunk.
func answerInFraming(framing, headers, body string) http.HandlerFunc {
	chunks := fmt.Sprintf("Transfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n", len(body), body)
	rest := map[string]string{
		"length":      fmt.Sprintf("Content-Length: %d\r\n\r\n%s", len(body), body),
		"chunks":      chunks + "0\r\n\r\n",
		"trailer":     "Trailer: Server-Timing\r\n" + chunks + "0\r\nServer-Timing: a\r\n\r\n",
		"until close": "\r\n" + body,
		"cut":         chunks,
	}[framing]
	return func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		conn, _ := hijack(w)
		defer conn.Close()
		io.WriteString(conn, "HTTP/1.1 200 OK\r\nConnection: close\r\n"+headers+rest)
	}
}

// postInVersion posts messages in a version of HTTP, such as "1.0".
func (r *testBalancer) postInVersion(version, body string, headers ...string) (*http.Response, string) {
	conn := r.connection()
	io.WriteString(conn, strings.Replace(rawRequest(body, headers...), "HTTP/1.1", "HTTP/"+version, 1))
	return httpAnswer(r.t, bufio.NewReader(conn))
}

// pollInDrain sends a poll to a server that drains, and that responds in this framing with a message of this size.
func pollInDrain(t *testing.T, version, framing string, size int) (_ *testBalancer, res *http.Response, got, sent string) {
	sent = `[{"channel":"/news","data":"` + strings.Repeat("x", size) + `"},{"id":"1","channel":"/meta/connect","successful":true}]`
	left := newFakeComet(t, "a", answerInFraming(framing, "", sent))
	b := startWithFastPathIf(t, true, quickConfig(), left, newFakeComet(t, "b", answerOK))
	b.drain(left)
	res, got = b.postInVersion(version, connectBody("1", "s"), b.cookieOf(left)+"\r\n")
	return b, res, got, sent
}

func TestDrainMovesAClientInEachFramingAndVersion(t *testing.T) {
	t.Parallel()
	for _, version := range []string{"1.0", "1.1"} {
		for _, framing := range []string{"length", "chunks", "trailer", "until close"} {
			t.Run(version+", "+framing, func(t *testing.T) {
				testenv.Run(t, func(t *testing.T) {
					_, res, got, _ := pollInDrain(t, version, framing, 5)
					if !strings.Contains(got, `"xxxxx"`) || !strings.Contains(got, "402::") {
						t.Errorf("got %s, want the message and the error 402", got)
					}
					if res.ContentLength != int64(len(got)) || res.Header.Get("Server-Timing") != "" {
						t.Errorf("got the headers %v, want a length and no trailer among them", res.Header)
					}
				})
			})
		}
	}
}

func TestCollectedAnswerThatIsCutDoesNotPass(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		if _, _, got, _ := pollInDrain(t, "1.0", "cut", 5); strings.Contains(got, "xxxxx") {
			t.Errorf("got %s, want the balancer's own reply", got)
		}
	})
}

func TestAnswerThatIsTooLongToCollectStreamsUnchanged(t *testing.T) {
	t.Parallel()
	for version, framing := range map[string]string{"1.0": "chunks", "1.1": "until close"} {
		t.Run(version, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				b, res, got, sent := pollInDrain(t, version, framing, maxCollectedAnswer)
				if got != sent || res.ContentLength >= 0 {
					t.Errorf("got %d bytes with the length %d, want the server's %d bytes as a stream", len(got), res.ContentLength, len(sent))
				}
				b.until("the poll is counted", func() bool { return b.scrape("requests_total") == 1 })
			})
		})
	}
}

func TestLongCollectedAnswerReachesASlowClient(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		sent := `[{"channel":"/news","data":"` + strings.Repeat("x", 8<<20) + `"},{"id":"1","channel":"/meta/connect","successful":true}]`
		left := newFakeComet(t, "a", answerInFraming("chunks", "", sent))
		cfg := quickConfig()
		cfg.Limits.WriteTimeout = 4 * time.Second
		b := startWithFastPathIf(t, true, cfg, left, newFakeComet(t, "b", answerOK))
		b.drain(left)
		conn := b.connection()
		io.WriteString(conn, rawRequest(connectBody("1", "s"), b.cookieOf(left)+"\r\n"))
		res, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			t.Fatal(err)
		}
		var got int64
		for err == nil {
			time.Sleep(time.Second)
			var n int64
			n, err = io.CopyN(io.Discard, res.Body, 512<<10)
			got += n
		}
		if got != res.ContentLength {
			t.Errorf("got %d bytes and %v, want all %d", got, err, res.ContentLength)
		}
	})
}
