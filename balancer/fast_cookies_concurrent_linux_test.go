package balancer

import (
	"bufio"
	"io"
	"net/http"
	"strings"
	"testing"
)

// A loop parses all its requests in the same memory. The response to a POST need not be private, so judging a page by a later POST
// would let a shared cache store the affinity cookie.
func TestLoopChoosesCookiesByTheRequestThatWasAnswered(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	release := make(chan struct{})
	server := newFakeComet(t, "a", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Set-Cookie", "sid=1")
		select {
		case <-release:
		case <-t.Context().Done():
		}
	})
	b := startWithComets(t, quickConfig(), server)
	b.syncLoops()
	page := b.connection()
	io.WriteString(page, rawPage)
	b.until("the server has the page", func() bool { return server.requests() == 1 })
	posts := len(b.fast.loops) // Each loop gets one.
	for range posts {
		io.WriteString(b.connection(), rawLogin)
	}
	b.until("the server has the posts", func() bool { return server.requests() == 1+posts })
	close(release)
	res, _ := httpAnswer(t, bufio.NewReader(page))
	if cookieIn(res.Header, "HALLEY_SERVER") == "" || !strings.Contains(res.Header.Get("Cache-Control"), "private") {
		t.Errorf("got the headers %v, want the affinity cookie in a private response", res.Header)
	}
}

// A reload holds its lock while it reads files, and a loop that waited for it would hold up all its clients.
func TestLoopNoticesAWiderCookieDuringAReload(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	login := func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Set-Cookie", "sid=1; Domain=example.com")
		w.Header().Set("Cache-Control", "private")
	}
	server := newFakeComet(t, "a", login)
	b := startWithFastPathIf(t, true, quickConfig(), server, newFakeComet(t, "b", login))
	b.syncLoops()
	b.live.mu.Lock()
	defer b.live.mu.Unlock()
	io.WriteString(b.connection(), "GET /page HTTP/1.1\r\nHost: h\r\n"+b.affinityOf(server)+"\r\n\r\n")
	until(t, "a loop has relayed the response", func() bool { return b.fastAnswers() == 1 })
	if b.live.widerCookie.Load() == nil {
		t.Error("overflow is on, want it off for the wider cookie")
	}
}
