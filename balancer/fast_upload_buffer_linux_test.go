package balancer

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestUploadsThatShareALoopKeepTheirOwnBytes(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	b := startWithComets(t, quickConfig(), newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.Write(body)
	}))
	const half = 10_000
	halfOf := func(client int) string { return strings.Repeat(fmt.Sprintf("%4d", client), half/4) }
	clients := make([]*pageClient, len(b.fast.loops)+1)
	for i := range clients {
		clients[i] = newPageClient(t, b.connection())
		io.WriteString(clients[i], uploadHead(2*half)+halfOf(i))
	}
	b.syncLoops()
	for i, c := range clients {
		if got := c.ask(halfOf(i)); got != halfOf(i)+halfOf(i) {
			t.Errorf("client %d has uploaded %d bytes that begin with %.8q, want %d of its own", i, len(got), got, 2*half)
		}
	}
}

func TestUploadBufferThatIsStillNeededGoesToNoOtherRequest(t *testing.T) {
	t.Parallel()
	for name, handoffOf := range map[string]func([]byte) *handoff{
		"unread": func(p []byte) *handoff { return &handoff{rawRequest: p, unread: p[1:]} },
		"parked": func(p []byte) *handoff { return &handoff{rawRequest: p, parked: &parkedRequest{request: p}} },
	} {
		buffer := new(uploadBuffer)
		handoffOf(buffer[:100]).forgetRequest()
		for range 4 {
			if uploadBuffers.Get().(*uploadBuffer) == buffer {
				t.Errorf("the buffer of a request that is %s was given out, want it kept", name)
			}
		}
	}
}

func TestHandlerTakesOverACollectedUpload(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Trailer", "X-Sum") // Only the handler relays that.
		tellConnection(w, r)
	})
	cfg := quickConfig()
	cfg.AccessLog = filepath.Join(t.TempDir(), "access.log")
	b := startWithComets(t, cfg, a)
	b.syncLoops()
	c := newPageClient(t, b.connection())
	res := c.begin(rawUploadOf(maxLoopBody))
	if body, err := io.ReadAll(res.Body); !strings.HasSuffix(string(body), fmt.Sprint(" ", maxLoopBody)) || res.Close {
		t.Fatalf("got %q, %v (close: %v), want the whole upload confirmed on an open connection", body, err, res.Close)
	}
	if got := c.ask(rawPage); !strings.HasSuffix(got, " 0") || a.requests() != 2 {
		t.Errorf("got %q after %d requests, want the page as the second", got, a.requests())
	}
	c.Close()
	b.stop()
	if log, err := os.ReadFile(cfg.AccessLog); !strings.Contains(string(log), fmt.Sprint(":", maxLoopBody, ",")) {
		t.Errorf("got %q, %v, want the upload with all its bytes", log, err)
	}
}

func TestLoopRelaysAFormUnlessBytesFollow(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	const form = "--b\r\nContent-Disposition: form-data; name=a\r\n\r\n1\r\n--b--\r\n"
	for body, want := range map[string]int{form: 1, form + "GET": 0} {
		b := startWithComets(t, quickConfig(), newFakeComet(t, "a", tellConnection))
		b.syncLoops()
		newPageClient(t, b.connection()).ask(fmt.Sprintf(
			"POST /form HTTP/1.1\r\nHost: h\r\nContent-Type: multipart/form-data; boundary=b\r\nContent-Length: %d\r\n\r\n%s", len(body), body))
		if got := b.fastAnswers(); got != want {
			t.Errorf("%q: the loops have relayed %d responses, want %d", body, got, want)
		}
	}
}
