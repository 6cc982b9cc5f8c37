package balancer

import (
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

const (
	repeatedHandshake = `[{"id":"9","channel":"/meta/handshake","supportedConnectionTypes":["websocket","long-polling","callback-polling"],"advice":{"timeout":60000}}]`
	offerOfWebSocket  = `[{"channel":"/meta/handshake","successful":true,"clientId":"s","supportedConnectionTypes":["websocket"],"advice":{"timeout":9}}]`
	fallbackAdvice    = `"advice":{"interval":0,"timeout":0,"maxInterval":5000}`
)

func TestWhichHandshakesGetTheFallbackAdvice(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		request, version, framing, headers string
		isAmended                          bool
	}{
		"a repeated one":         {repeatedHandshake, "1.1", "length", "", true},
		"in chunks for HTTP/1.0": {repeatedHandshake, "1.0", "chunks", "", true},
		"a first one":            {strings.Replace(repeatedHandshake, `"9"`, `"1"`, 1), "1.1", "length", "", false},
		"another library's":      {strings.Replace(repeatedHandshake, `"advice"`, `"ext"`, 1), "1.1", "length", "", false},
		"a compressed reply":     {repeatedHandshake, "1.1", "length", "Content-Encoding: stored\r\n", false},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				server := newFakeComet(t, "a", answerInFraming(c.framing, "ETag: \"1\"\r\n"+c.headers, offerOfWebSocket))
				b := startWithFastPathIf(t, true, quickConfig(), server)
				res, got := b.postInVersion(c.version, c.request)
				want, wantTag := offerOfWebSocket, `"1"`
				if c.isAmended {
					want, wantTag = strings.Replace(want, `"advice":{"timeout":9}`, fallbackAdvice, 1), ""
				}
				if tag := res.Header.Get("ETag"); got != want || tag != wantTag {
					t.Errorf("got %s with the ETag %q, want %s with %q", got, tag, want, wantTag)
				}
				if cookieIn(res.Header, "BAYEUX_BROWSER") == "" {
					t.Errorf("got the headers %v, want a browser cookie", res.Header)
				}
				b.until("the handshake is counted", func() bool { return b.scrape("requests_total") == 1 })
			})
		})
	}
}

func TestFallbackAdviceInJSONPFromAServerThatCompresses(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		server := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Accept-Encoding") != "" {
				w.Header().Set("Content-Encoding", "br")
			}
			w.Write([]byte("cb(" + offerOfWebSocket + ")"))
		})
		b := startWithFastPathIf(t, true, quickConfig(), server)
		got := b.get("/cometd?jsonp=cb&message="+url.QueryEscape(repeatedHandshake), "Accept-Encoding: br").body
		if !strings.Contains(got, "cb([") || !strings.Contains(got, fallbackAdvice) {
			t.Errorf("got %s, want a script with %s", got, fallbackAdvice)
		}
	})
}

func TestRepeatedHandshakeWhoseResponseStallsIsSentOnce(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		server := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
			w.Write([]byte(offerOfWebSocket[:20]))
			w.(http.Flusher).Flush()
			<-r.Context().Done()
		})
		cfg := quickConfig()
		cfg.Limits.ConnectTimeout = 2 * time.Second
		b := startWithFastPathIf(t, true, cfg, server)
		if got := b.post(repeatedHandshake).one(t); !got.failed() || server.requests() != 1 {
			t.Errorf("got %+v after %d attempts, want a failure after one", got, server.requests())
		}
	})
}

func TestWhichRepliesGetTheFallbackAdvice(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		status    int
		body      string
		isJSONP   bool
		isAmended bool
	}{
		"after another message":       {http.StatusOK, "[" + queued + "," + offerOfWebSocket[1:], false, true},
		"with an error status":        {http.StatusInternalServerError, offerOfWebSocket, false, false},
		"long-polling for JSONP":      {http.StatusOK, "cb(" + strings.Replace(offerOfWebSocket, "websocket", "long-polling", 1) + ")", true, true},
		"long-polling for its poller": {http.StatusOK, strings.Replace(offerOfWebSocket, "websocket", "long-polling", 1), false, false},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				b := startWithComets(t, quickConfig(), newFakeComet(t, "a", func(w http.ResponseWriter, _ *http.Request) {
					w.WriteHeader(c.status)
					io.WriteString(w, c.body)
				}))
				var got string
				if c.isJSONP {
					got = b.get("/cometd?jsonp=cb&message=" + url.QueryEscape(repeatedHandshake)).body
				} else {
					got = b.post(repeatedHandshake).body
				}
				want := c.body
				if c.isAmended {
					want = strings.Replace(want, `"advice":{"timeout":9}`, fallbackAdvice, 1)
				}
				if got != want {
					t.Errorf("got %s, want %s", got, want)
				}
			})
		})
	}
}

func TestRepeatedHandshakeThatALeavingCometDeniesGoesElsewhere(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		leaving := newFakeComet(t, "a", answerInFraming("length", "", denialWith(leavingWithReason)))
		b := runBalancer(t, quickConfig(), gossipOf(leaving, newFakeComet(t, "b", answerInFraming("length", "", offerOfWebSocket))))
		if got := b.post(repeatedHandshake, b.cookieOf(leaving)).body; !strings.Contains(got, fallbackAdvice) {
			t.Errorf("got %s, want the other comet's reply with %s", got, fallbackAdvice)
		}
	})
}
