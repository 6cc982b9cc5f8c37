package comet

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestRepeatedPollEndsASessionThatLacksMessages(t *testing.T) {
	t.Parallel()
	const (
		javaScript = `,"advice":{"timeout":60000,"interval":0}`
		faye       = `,"version":"1.0","supportedConnectionTypes":["in-process","long-polling"]`
		java       = `"supportedConnectionTypes":["long-polling"],"channel":"/meta/handshake","id":"1","version":"1.0"`
		atOnce     = `,"advice":{"timeout":0}`
		hurried    = `,"advice":{"timeout":0,"halley.rewrite":"hurried"}`
		resent     = `,"advice":{"timeout":0,"halley.rewrite":"resent"}`
	)
	// The poll with the id 4 gets a message, unless the channel is quiet.
	for name, c := range map[string]struct {
		handshake, firstAdvice string
		isQuiet, publishes     bool
		pause                  time.Duration
		nextID                 int
		nextAdvice             string
		mustEnd                bool
	}{
		"JavaScript retries":             {handshake: javaScript, nextID: 5, nextAdvice: atOnce, mustEnd: true},
		"JavaScript publishes, retries":  {handshake: javaScript, publishes: true, nextID: 6, nextAdvice: atOnce, mustEnd: true},
		"JavaScript lacks only a reply":  {handshake: javaScript, isQuiet: true, nextID: 5, nextAdvice: atOnce},
		"JavaScript's next poll failed":  {handshake: javaScript, nextID: 6, nextAdvice: atOnce, mustEnd: true},
		"a balancer hurries the next":    {handshake: javaScript, nextID: 5, nextAdvice: hurried},
		"it hurries a repeated one":      {handshake: faye, nextID: 4, nextAdvice: hurried, mustEnd: true},
		"a stopping balancer resends":    {handshake: faye, nextID: 4, nextAdvice: resent},
		"the browser repeats the poll":   {handshake: javaScript, nextID: 4, mustEnd: true},
		"it repeats a quiet poll":        {handshake: javaScript, isQuiet: true, nextID: 4},
		"JavaScript goes on":             {handshake: javaScript, nextID: 5},
		"a page is reloaded":             {handshake: javaScript, nextID: 1, nextAdvice: atOnce, mustEnd: true},
		"it has the same id by chance":   {handshake: javaScript, nextID: 4, nextAdvice: atOnce, mustEnd: true},
		"a quiet page is reloaded":       {handshake: javaScript, isQuiet: true, nextID: 1, nextAdvice: atOnce},
		"Java retries":                   {handshake: java, nextID: 5, nextAdvice: atOnce, mustEnd: true},
		"Java lacks only a reply":        {handshake: java, isQuiet: true, nextID: 5, nextAdvice: atOnce},
		"a port of CometD retries":       {pause: time.Second, nextID: 5, nextAdvice: atOnce, mustEnd: true},
		"a program in Java collects":     {handshake: java + `,"minimumVersion":"1.0"`, nextID: 5, nextAdvice: atOnce},
		"a program collects the rest":    {handshake: `,"supportedConnectionTypes":["long-polling"]`, nextID: 5, nextAdvice: atOnce},
		"a program lets no poll wait":    {firstAdvice: atOnce, pause: time.Second, nextID: 5, nextAdvice: atOnce},
		"a program always has one id":    {nextID: 4},
		"Faye retries":                   {handshake: faye, nextID: 4, mustEnd: true},
		"Faye lacks only a reply":        {handshake: faye, isQuiet: true, nextID: 4},
		"Faye batches its next connect":  {handshake: faye, pause: time.Second, nextID: 5, nextAdvice: atOnce},
		"a client with acknowledgements": {handshake: javaScript + `,"ext":{"ack":true}`, nextID: 5, nextAdvice: atOnce},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				f := start(t, func(c *Config) { c.Timeout = time.Second })
				fields := c.handshake
				if !strings.HasPrefix(fields, java) {
					fields = `"channel":"/meta/handshake","id":"1"` + fields
				}
				id := clientID(t, f.request("POST", "/cometd", "[{"+fields+"}]").body)
				connect := func(n int, advice string) string {
					body := fmt.Sprintf(`[{"channel":"/meta/connect","clientId":%q,"id":"%d"%s}]`, id, n, advice)
					return f.request("POST", "/cometd", body, "X-Forwarded-For: 192.0.2.1").body
				}
				connect(2, atOnce)
				f.post(id, `[{"channel":"/meta/subscribe","clientId":"%","id":"3","subscription":"/b"}]`)
				if !c.isQuiet {
					publish(f, f.connected(), "/b", 1)
				}
				connect(4, c.firstAdvice)
				if c.publishes {
					f.post(id, `[{"channel":"/other","clientId":"%","id":"5","data":1}]`)
				}
				time.Sleep(c.pause)
				want, wantCuts := `"successful":true`, 0.0
				if c.mustEnd {
					want, wantCuts = "402::session_unknown", 1
				}
				mustHold(t, connect(c.nextID, c.nextAdvice), want)
				if got := f.cutsBy("in_transit"); got != wantCuts {
					t.Errorf("%v sessions were counted, want %v", got, wantCuts)
				}
			})
		})
	}
}

func TestRepeatedPollOfFayeIsRecognizedByAnIDWithLetters(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		id := clientID(t, f.post("?", `[{"channel":"/meta/handshake","version":"1.0","supportedConnectionTypes":["in-process","long-polling"]}]`))
		f.post(id, subscribeToB)
		publish(f, f.connected(), "/b", 1)
		const connect = `[{"channel":"/meta/connect","clientId":"%","id":"1z","advice":{"timeout":0}}]`
		mustHold(t, f.post(id, connect), `"data":1`)
		mustHold(t, f.post(id, connect), "402::session_unknown")
	})
}

// A client that asks for a timeout of 0 with each poll, or whose connect shares a request, has not failed.
func TestShortAndMixedPollsEndNoSession(t *testing.T) {
	t.Parallel()
	const (
		held    = `{"channel":"/meta/connect","clientId":"%","id":"#"}`
		short   = `{"channel":"/meta/connect","clientId":"%","id":"#","advice":{"timeout":0}}`
		batched = short + `,{"channel":"/other","clientId":"%","data":1}`
	)
	for name, polls := range map[string][]string{
		"short polls":                 {short, short, short},
		"short polls, then held ones": {short, short, held, held},
		"held and batched polls":      {held, batched, held, batched, batched},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				f := start(t, nil)
				id := clientID(t, f.post("?", `[{"channel":"/meta/handshake","advice":{"timeout":60000,"interval":0}}]`))
				f.post(id, subscribeToB)
				for i, poll := range polls {
					f.channel("/b").Publish(nil, i)
					got := f.post(id, "["+strings.Replace(poll, "#", fmt.Sprint(i+3), 1)+"]")
					mustHold(t, got, fmt.Sprintf(`"data":%d`, i), `"successful":true`)
					time.Sleep(2 * time.Second)
				}
			})
		})
	}
}

// abandonedConn is a client's connection after a change of networks. The comet is not told that it is closed.
type abandonedConn struct{ net.Conn }

func (c abandonedConn) Close() error { return c.SetDeadline(time.Now()) }

func TestGoClientThatLosesAResponseGetsANewSession(t *testing.T) {
	t.Parallel()
	for _, isQuiet := range []bool{false, true} {
		testenv.Run(t, func(t *testing.T) {
			f := start(t, nil)
			conns := make(chan net.Conn, 100)
			cfg := client.DefaultConfig("http://comet/cometd")
			cfg.Transports = []client.Transport{client.LongPolling}
			cfg.Dial = func(context.Context, string, string) (net.Conn, error) {
				conn, err := f.dial()
				if err == nil {
					t.Cleanup(func() { conn.Close() })
					conns <- conn
				}
				return abandonedConn{conn}, err
			}
			c, err := client.New(cfg)
			if err != nil {
				t.Fatal(err)
			}
			go c.Run(t.Context())
			time.Sleep(time.Second)
			if err := c.Subscribe(t.Context(), "/b"); err != nil {
				t.Fatal(err)
			}
			first := c.ClientID()

			for len(conns) > 0 {
				abandonedConn{<-conns}.Close()
			}
			synctest.Wait()
			if !isQuiet {
				f.channel("/b").Publish(nil, 1)
			}
			time.Sleep(2 * time.Second)
			if breaks, goesOn := c.Stats().Breaks, c.ClientID() == first; breaks != 1 || goesOn != isQuiet {
				t.Errorf("after %d breaks, the session goes on: %t; want 1 break and %t", breaks, goesOn, isQuiet)
			}
		})
	}
}

func TestHandshakesThatAreTakenForCometDs(t *testing.T) {
	t.Parallel()
	const channel, types, version = `"channel":"/meta/handshake"`, `"supportedConnectionTypes":["long-polling"]`, `"version":"1.0"`
	for _, c := range []struct {
		fields []string
		want   bool
	}{
		{[]string{`"ext":{"channel":"web"}`, types, channel, `"id":"1"`, version}, true},
		{[]string{version, types, channel}, false},
		{[]string{channel, version, types, `"ext":{"channel":"web"}`}, false},
	} {
		text := "{" + strings.Join(c.fields, ",") + "}"
		if got := isCometDHandshake(&bayeux.Message{Raw: bayeux.RawJSON(text)}); got != c.want {
			t.Errorf("%s: got %t, want %t", text, got, c.want)
		}
	}
}
