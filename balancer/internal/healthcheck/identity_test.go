package healthcheck

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/net/discovery"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// The usual check of a comet that gossips has no messages, so its reply has no tag.
func TestCheckOfAGossipingCometAsksForTheTagOnlyOnDemand(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		tag := sticky.NewTag()
		server := testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if body, _ := io.ReadAll(r.Body); string(body) == EmptyBody {
				io.WriteString(w, `[]`)
				return
			}
			fmt.Fprintf(w, `[{"channel":"/meta/connect","successful":false,"ext":{%q:%q}}]`, sticky.ExtTag, tag)
		}))
		defer server.Close()
		for wantsTag, want := range map[bool]sticky.Tag{false: "", true: tag} {
			to := Target{Endpoint: discovery.Endpoint{Addr: strings.TrimPrefix(server.URL, "http://")}, Gossips: true, WantsTag: wantsTag}
			result, facts, err := Run(t.Context(), to, Settings{Kind: Connect, Path: "/cometd", Timeout: time.Minute}, dialPlain(t))
			if result != OK || facts.Tag != want {
				t.Errorf("wants the tag: %v; got %s, %q and %v, want %s and %q", wantsTag, result, facts.Tag, err, OK, want)
			}
		}
	})
}

// Whatever responds has to prove its identity, even if the health page hangs.
func TestResponseToTheProbeAloneIsAResponse(t *testing.T) {
	t.Parallel()
	for endpoint, want := range map[Symptom]bool{NoSymptom: true, ServerError: true, NoResponse: false} {
		if got := GotResponse(Failed, &PageError{Endpoint: endpoint, Err: context.DeadlineExceeded}); got != want {
			t.Errorf("symptom %d of the endpoint: got %v, want %v", endpoint, got, want)
		}
	}
}
