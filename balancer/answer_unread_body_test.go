package balancer

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"testing"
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
		w.WriteHeader(status)
		io.WriteString(w, r.RemoteAddr)
	}
	for _, isFast := range []bool{true, false} {
		t.Run(fmt.Sprint("fast path ", isFast), func(t *testing.T) {
			t.Parallel()
			client := startWithFastPathIf(t, isFast, quickConfig(), newFakeComet(t, "a", tellPort)).connection()
			br := bufio.NewReader(client)
			post := func(target, body string) (from string) {
				fmt.Fprintf(client, "POST %s HTTP/1.1\r\nHost: h\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", target, len(body), body)
				_, from = httpAnswer(t, br)
				return from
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
