package main

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// startPubThroughAPI publishes lines to an API whose status for each attempt comes from respond.
func startPubThroughAPI(t *testing.T, input io.Reader, timeout string, respond func(data bayeux.RawJSON) int) *command {
	server := testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.WriteHeader(respond(bayeux.RawJSON(body).Field("data")))
		fmt.Fprint(w, "{}")
	}))
	return start(t, []string{"HALLEY_API_TOKEN=t"}, input, "pub", "--api", "--timeout", timeout, server.URL)
}

func TestPubHasItsWholeTimeoutForEachOutage(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		began := time.Now()
		backAfter := map[bayeux.RawJSON]time.Duration{"2": 800 * time.Millisecond, "3": 1600 * time.Millisecond}
		c := startPubThroughAPI(t, strings.NewReader(threeLines), "1s", func(data bayeux.RawJSON) int {
			if time.Since(began) < backAfter[data] {
				return http.StatusBadGateway
			}
			return http.StatusOK
		})
		if status := c.wait(); status != 0 {
			t.Errorf("got status %d and %q, want 0", status, c.stderr)
		}
	})
}

func TestPubDoesNotRepeatAKeyThatTheStoreMayHaveForgotten(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		var log attemptLog
		c := startPubThroughAPI(t, strings.NewReader(threeLines), "5m", func(data bayeux.RawJSON) int {
			if log.add(data) {
				time.Sleep(2 * time.Minute)
				return http.StatusBadGateway
			}
			return http.StatusOK
		})
		time.Sleep(2 * time.Minute)
		log.expect(t, c, "123", 3)
	})
}

func TestPubTakesALongLine(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		input := strings.NewReader(`/a "` + strings.Repeat("x", 100_000) + `"`)
		c := startPubThroughAPI(t, input, "1s", func(bayeux.RawJSON) int { return http.StatusOK })
		if status := c.wait(); status != 0 {
			t.Errorf("got status %d and %q, want 0", status, c.stderr)
		}
	})
}

func TestPubKnowsWhichFailuresLeaveALineInDoubt(t *testing.T) {
	t.Parallel()
	for err, want := range map[error]outcome{
		io.ErrUnexpectedEOF: inDoubt,
		&client.StatusError{Status: http.StatusRequestTimeout}:  inDoubt,
		&client.StatusError{Status: http.StatusTooManyRequests}: repeatable,
		&client.StatusError{Status: http.StatusForbidden}:       refused,
		&client.ReplyError{Text: string(bayeux.ErrorTooMany)}:   repeatable,
		&client.ReplyError{Text: string(bayeux.ErrorNotKept)}:   repeatable,
	} {
		if got := outcomeOfPublish(err); got != want {
			t.Errorf("%v: got the outcome %d, want %d", err, got, want)
		}
	}
}

// No line succeeds between the two outages, because there is no input then.
func TestPubWaitsAgainLongAfterItGaveUp(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		backAt := time.Now().Add(time.Minute + 500*time.Millisecond)
		input, lines := io.Pipe()
		c := startPubThroughAPI(t, input, "1s", func(data bayeux.RawJSON) int {
			if data != "1" && time.Now().Before(backAt) {
				return http.StatusBadGateway
			}
			return http.StatusOK
		})
		fmt.Fprintln(lines, "/a 1\n/a 2")
		time.Sleep(time.Minute)
		fmt.Fprintln(lines, "/a 3")
		lines.Close()
		c.wait()
		c.says(c.stderr, "1 of 3 lines stayed unconfirmed")
	})
}
