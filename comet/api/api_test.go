package api

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/endpoint"
)

func TestValidate(t *testing.T) {
	t.Parallel()
	for _, bad := range []string{"", token[1:], token + ",", token + "," + nextToken[1:], token + " " + token, token + "é"} {
		if err := (&Config{Token: bad}).Validate(); err == nil || strings.Contains(err.Error(), "456") {
			t.Errorf("%q: %v", bad, err)
		}
	}
}

func TestBothHandlersGuard(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t)
		id, body := f.session("", "/a"), message("/a", "1")
		for _, f.via = range []http.Handler{f.API, f.server} {
			for _, header := range []string{"X: y", "Authorization: Bearer", "Authorization: " + token, "Authorization: Basic " + token, bearer + "0", bearer + "," + nextToken} {
				got := f.send("POST", Prefix+"publish", body, header)
				f.want(got, 401, `{"error":"unauthorized"}`)
				if got.header.Get("WWW-Authenticate") != "Bearer" {
					t.Errorf("%v", got)
				}
			}
			for _, header := range []string{"Origin: http://example.com", "Origin: null", "Sec-Fetch-Site: same-origin"} {
				f.want(f.call("POST", "publish", body, header), 403, `{"error":"browser"}`)
			}
			f.want(f.call("POST", "publish", body+strings.Repeat(" ", f.server.MaxMessageSize())), 413, `{"error":"too_large"}`)
			for _, path := range []string{"", "publish/", "users", "users/a/b"} {
				f.want(f.call("GET", path, ""), 404, `{"error":"not_found"}`)
			}
			for path, allow := range map[string]string{"publish": "POST", "history": "GET", "users/a": "GET, DELETE"} {
				got := f.call("PUT", path, body)
				f.want(got, 405, `{"error":"method_not_allowed"}`)
				if got.header.Get("Allow") != allow {
					t.Errorf("%v", got)
				}
			}
			f.received(id)
			f.want(f.call("POST", "publish", body, "Sec-Fetch-Mode: cors"), 200, `{}`) // as Node's fetch
			f.want(f.send("POST", Prefix+"publish", body, "Authorization: bearer "+nextToken), 200, `{}`)
			f.received(id, body, body)
		}
		if logged := fmt.Sprint(f.logs.All()); !strings.Contains(logged, "no valid token") || strings.Contains(logged, token) {
			t.Errorf("the log: %s", logged)
		}
	})
}

// offer returns what a balancer's check learns.
func (f *fixture) offer() string {
	return f.send("POST", "/cometd", "[]", "User-Agent: "+endpoint.CheckAgent).header.Get(endpoint.APIHeader)
}

func (f *fixture) sendsElsewhere() {
	f.tb.Helper()
	for _, target := range []string{Prefix + "publish", "/cometd"} {
		got := f.send("POST", target, message("/kept/refused", "1"), bearer)
		f.want(got, 503, `{"error":"elsewhere"}`)
		if got.header.Get(endpoint.APIHeader) != endpoint.APIElsewhere || f.offer() != endpoint.APIElsewhere {
			f.tb.Errorf("%v; checks get %q", got, f.offer())
		}
	}
}

func TestDrainWaitsForRequests(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t)
		if f.offer() != endpoint.APIOffered || f.send("POST", "/cometd", "[]").header.Get(endpoint.APIHeader) != "" {
			t.Error("the API is not offered, or not only to checks")
		}
		f.beforeAppend(func(store.Record) { time.Sleep(2 * time.Second) })
		answered := make(chan reply)
		go func() { answered <- f.call("POST", "publish", list(message("/kept/a", "1"), message("/kept/a", "2"))) }()
		synctest.Wait()
		f.Drain(t.Context())
		f.sendsElsewhere()
		if n, got := len(f.kept.Records()), <-answered; n != 2 || got.status != 200 {
			t.Errorf("%d were kept when Drain returned; %v", n, got)
		}
	})
}

func TestDrainLingersOnlyAfterUse(t *testing.T) {
	t.Parallel()
	for idle, want := range map[time.Duration]time.Duration{time.Second: lingerTime, recentUse: 0} {
		testenv.Run(t, func(t *testing.T) {
			f := start(t)
			f.call("POST", "publish", "[]")
			time.Sleep(idle)
			began := time.Now()
			f.Drain(t.Context())
			if time.Since(began) != want {
				t.Errorf("idle for %v: %v", idle, time.Since(began))
			}
		})
	}
}

func TestCometThatIsCutOffSendsElsewhere(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t)
		ctx, linked := context.WithCancel(t.Context())
		go f.server.StepBack(ctx, func() string { return "cut off" })
		synctest.Wait()
		f.sendsElsewhere()
		linked()
		synctest.Wait()
		f.want(f.call("POST", "publish", "[]"), 200, `{"results":[]}`)
		f.server.Leave()
		f.sendsElsewhere()
	})
}
