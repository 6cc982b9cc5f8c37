package balancer

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// A server that has left the body unread would take it for the beginning of the next user's request.
func TestConnectionIsNotReusedAfterABodyWasRedirectedOrRefused(t *testing.T) {
	t.Parallel()
	tellPort := func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		if r.URL.Query().Has("trailer") {
			w.Header().Set("Trailer", "X-Sum") // Only the handler relays that.
		}
		status, _ := strconv.Atoi(r.URL.Query().Get("status"))
		page := r.RemoteAddr
		if r.URL.Query().Has("long") {
			page += strings.Repeat(" ", upstream.MaxLoopAnswer)
			w.Header().Set("Content-Length", strconv.Itoa(len(page)))
		}
		w.WriteHeader(status)
		io.WriteString(w, page)
	}
	for _, isFast := range []bool{true, false} {
		t.Run(fmt.Sprint("fast path ", isFast), func(t *testing.T) {
			t.Parallel()
			client := startWithFastPathIf(t, isFast, quickConfig(), newFakeComet(t, "a", tellPort)).connection()
			br := bufio.NewReader(client)
			post := func(target, body string) (from string) {
				fmt.Fprintf(client, "POST %s HTTP/1.1\r\nHost: h\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", target, len(body), body)
				_, from = httpAnswer(t, br)
				return strings.TrimSpace(from)
			}
			for _, tc := range []struct {
				target, body string
				isReused     bool
			}{
				{"/form?status=200", "{}", true},
				{"/form?status=302", "", true},
				{"/form?status=302", "{}", false},
				{"/form?status=401", "{}", false},
				{"/form?status=401&trailer", "{}", false},
				{"/form?status=401&long", "{}", false},
				{"/cometd?status=403", publishBody("1", "abc"), false},
			} {
				first, second := post(tc.target, tc.body), post(tc.target, tc.body)
				if (first == second) != tc.isReused {
					t.Errorf("%+v: two such requests have come from %q and %q", tc, first, second)
				}
			}
		})
	}
}

// An upload gets a new connection, which goes to the pool only if ports are scarce.
func TestConnectionOfARedirectedUploadIsNotKeptWhenPortsAreScarce(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
			io.Copy(io.Discard, r.Body)
			if r.URL.Path == "/moved" {
				w.WriteHeader(http.StatusFound)
			}
			io.WriteString(w, r.RemoteAddr)
		})
		b := startWithFastPathIf(t, false, quickConfig(), a)
		resourcesOf(b.comet(a)).pool.SetPortRange(1)
		for path, isReused := range map[string]bool{"/form": true, "/moved": false} {
			upload, err := b.do(http.MethodPost, path, strings.Repeat("x", 2*maxLoopBody))
			if err != nil {
				t.Fatal(err)
			}
			if next := b.get("/").body; (next == upload.body) != isReused {
				t.Errorf("%s: the upload has come from %q and the next request from %q, want reuse: %v", path, upload.body, next, isReused)
			}
		}
	})
}

func TestConnectionIsNotReusedAfterAnOwnRequestWasRefused(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		pool := liveOf(t, quickConfig()).newPool(testenv.Serve(t, http.NotFoundHandler()).Listener.Addr().String())
		defer pool.Close()
		out := upstream.Request{Head: []byte("POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 2\r\n\r\n"), Body: []byte("[]"), Wait: time.Minute}
		_, err := sendOwnRequest(&fleet.Comet{Resources: &cometResources{pool: pool}}, &out, time.Minute)
		if got := fmt.Sprint(err); got != "HTTP status 404" || pool.NumIdle() != 0 {
			t.Errorf("got %s and %d idle connections, want the status 404 and none", got, pool.NumIdle())
		}
	})
}
