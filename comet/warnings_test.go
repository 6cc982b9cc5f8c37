package comet

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/valyala/fasthttp"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/endpoint"
)

// checkWarnings returns the warnings for a health check that has these further headers, as names and values.
func checkWarnings(s *Server, headers ...string) []string {
	var ctx fasthttp.RequestCtx
	ctx.Request.Header.SetUserAgent(endpoint.CheckAgent)
	for pair := range slices.Chunk(headers, 2) {
		ctx.Request.Header.Set(pair[0], pair[1])
	}
	s.addWarningHeader(&ctx)
	if text := ctx.Response.Header.Peek(endpoint.WarningHeader); len(text) > 0 {
		return strings.Split(string(text), endpoint.WarningSeparator)
	}
	return nil
}

// publishAsNewClient publishes on each channel, and fails the test if that is refused.
func publishAsNewClient(t *testing.T, s *Server, channels ...string) {
	t.Helper()
	client := shake(t, s)
	for _, channel := range channels {
		if got := say(t, s, client, fmt.Sprintf(`[{"channel":%q,"data":1}]`, channel)).replies[0]; !got.Successful {
			t.Fatalf("%s: got %+v, want success", channel, got)
		}
	}
}

func TestOnlyUnhandledServicesAreReported(t *testing.T) {
	t.Parallel()
	core, logs := observer.New(zap.WarnLevel)
	testenv.Run(t, func(t *testing.T) {
		s := startSweeper(t, func(cfg *Config) { cfg.Log = zap.New(core) })
		if _, err := s.HandleService("/service/{room}/echo", func(*Message) (any, error) { return nil, nil }); err != nil {
			t.Fatal(err)
		}
		if _, err := s.HandleCall("time", func(context.Context, *Message) (any, error) { return 1, nil }); err != nil {
			t.Fatal(err)
		}
		s.addListener("/service/log/*", func(*Message) bayeux.Error { return "" })
		publishAsNewClient(t, s, "/chat", "/service/a/echo", "/service/time/", "/service/log/x", "/service/members", "/service/a/kick", "/service/members/")

		want := []string{`clients call services that nothing handles: "/service/a/kick", "/service/members"; set backend-channels, or handle them in Go`}
		if got := checkWarnings(s); !slices.Equal(got, want) {
			t.Errorf("got the warnings %q, want %q", got, want)
		}
		if got := checkWarnings(s, "X-Forwarded-For", "192.0.2.1"); got != nil {
			t.Errorf("a client behind a balancer got the warnings %q, want none", got)
		}
		var logged []any
		for _, line := range logs.All() {
			logged = append(logged, line.ContextMap()["channel"])
		}
		if want := []any{"/service/members", "/service/a/kick"}; !slices.Equal(logged, want) {
			t.Errorf("got log lines about %q, want %q", logged, want)
		}
	})
}

func TestWarningOfUnhandledServiceExpires(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		s := startSweeper(t, nil)
		publishAsNewClient(t, s, "/service/once", "/service/again")
		pass(unhandledExpiry - time.Second)
		publishAsNewClient(t, s, "/service/again")
		pass(time.Second)
		if got, want := strings.Join(checkWarnings(s), "\n"), `: "/service/again";`; !strings.Contains(got, want) {
			t.Errorf("got the warnings %q, want one with %q", got, want)
		}
		pass(unhandledExpiry)
		if got := checkWarnings(s); got != nil {
			t.Errorf("got the warnings %q, want none", got)
		}
	})
}

func TestClientsCannotInflateTheWarningOrTheLog(t *testing.T) {
	t.Parallel()
	core, logs := observer.New(zap.WarnLevel)
	testenv.Run(t, func(t *testing.T) {
		s := startSweeper(t, func(cfg *Config) { cfg.Log = zap.New(core) })
		for i := range 4 * maxUnhandled {
			publishAsNewClient(t, s, fmt.Sprintf("/service/%d/%s", i, strings.Repeat("x", 2*maxUnhandledName)))
		}
		const room = 600 // what the other warnings leave of the 1,024 bytes that balancers accept
		got := strings.Join(checkWarnings(s), "\n")
		if len(got) > room || strings.Count(got, `..."`) != maxUnhandled || !strings.Contains(got, " and others;") {
			t.Errorf("got %q, want %d shortened names and a mention of others, in at most %d bytes", got, maxUnhandled, room)
		}
		if got := logs.Len(); got != maxUnhandled {
			t.Errorf("got %d log lines, want %d", got, maxUnhandled)
		}
	})
}
