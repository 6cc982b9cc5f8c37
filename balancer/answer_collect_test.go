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

// Both responses use the same connection to the server.
func TestHeadAfterACollectedBodyHasOneDeadline(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		cfg := quickConfig()
		cfg.Limits.UpstreamTimeout = 2 * time.Second
		server := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/slow" {
				io.WriteString(w, "page")
				return
			}
			for range 5 {
				w.WriteHeader(http.StatusEarlyHints)
				time.Sleep(time.Second)
			}
		})
		b := startWithComets(t, cfg, server)
		b.get("/", b.affinityOf(server))
		if got := b.get("/slow", b.affinityOf(server)); got.status != http.StatusGatewayTimeout {
			t.Errorf("got status %d, want 504", got.status)
		}
	})
}
