package chaos

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/crowd/crowdtest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// Each imitated client reacts to repeated failures as the original's source code does.
func TestNextStep(t *testing.T) {
	lost := failure{step: stepConnect}
	refused := func(s step, r bayeux.Reconnect) failure { return failure{step: s, refused: true, reconnect: r} }
	usual := crowd.Advice{Reconnect: bayeux.ReconnectRetry, Timeout: 30 * time.Second}
	short := usual
	short.Timeout, short.MaxInterval = time.Second, 4*time.Second
	for name, c := range map[string]struct {
		like    Like
		trouble failure
		advice  crowd.Advice
		want    string // what it does, and after how many seconds, each time
	}{
		"javascript, no answer":                     {LikeJavaScript, lost, usual, "connect 1, connect 2, connect 3, connect 4"},
		"java, no answer":                           {LikeJava, lost, usual, "connect 1, connect 2, connect 3, connect 4"},
		"faye, no answer":                           {LikeFaye, lost, usual, "connect 5, connect 5, connect 5, connect 5"},
		"javascript, no answer, for too long":       {LikeJavaScript, lost, short, "connect 1, connect 2, handshake 0, connect 1"},
		"javascript, told to handshake":             {LikeJavaScript, refused(stepConnect, "handshake"), usual, "handshake 0, handshake 0, handshake 0, handshake 0"},
		"java, told to handshake":                   {LikeJava, refused(stepConnect, "handshake"), usual, "handshake 0, handshake 0, handshake 0, handshake 0"},
		"faye, told to handshake":                   {LikeFaye, refused(stepConnect, "handshake"), usual, "handshake 0, handshake 0, handshake 0, handshake 0"},
		"javascript, refused without advice":        {LikeJavaScript, refused(stepConnect, ""), usual, "connect 1, connect 2, connect 3, connect 4"},
		"faye, refused without advice":              {LikeFaye, refused(stepConnect, ""), usual, "connect 0, connect 0, connect 0, connect 0"},
		"javascript, no answer to a handshake":      {LikeJavaScript, failure{step: stepHandshake}, usual, "handshake 0, handshake 1, handshake 2, handshake 3"},
		"faye, no answer to a handshake":            {LikeFaye, failure{step: stepHandshake}, usual, "handshake 5, handshake 5, handshake 5, handshake 5"},
		"javascript, handshake refused, handshake":  {LikeJavaScript, refused(stepHandshake, "handshake"), usual, "handshake 0, handshake 1, handshake 2, handshake 3"},
		"java, handshake refused, handshake":        {LikeJava, refused(stepHandshake, "handshake"), usual, "handshake 0, handshake 1, handshake 2, handshake 3"},
		"javascript, handshake refused, retry":      {LikeJavaScript, refused(stepHandshake, "retry"), usual, "connect 0, connect 1, connect 2, connect 3"},
		"java, handshake refused, retry":            {LikeJava, refused(stepHandshake, "retry"), usual, "never 0, never 0, never 0, never 0"},
		"java, handshake refused, the last advice":  {LikeJava, refused(stepHandshake, ""), usual, "never 0, never 0, never 0, never 0"},
		"java, handshake refused, never any advice": {LikeJava, refused(stepHandshake, ""), crowd.Advice{}, "handshake 0, handshake 1, handshake 2, handshake 3"},
		"faye, handshake refused":                   {LikeFaye, refused(stepHandshake, ""), usual, "handshake 5, handshake 5, handshake 5, handshake 5"},
		"told to stay away":                         {LikeJavaScript, refused(stepConnect, "none"), usual, "never 0, never 0, never 0, never 0"},
	} {
		t.Run(name, func(t *testing.T) {
			var p retryState
			got, now := "", time.Minute
			for i := range 4 {
				s, wait := c.like.nextStep(&p, &c.trouble, c.advice, now)
				now += wait
				if i > 0 {
					got += ", "
				}
				got += fmt.Sprintf("%v %.0f", s, wait.Seconds())
			}
			if got != c.want {
				t.Errorf("%s\nwant %s", got, c.want)
			}
		})
	}
}

func TestPausesHaveAnEnd(t *testing.T) {
	for like, most := range map[Like]time.Duration{LikeJavaScript: time.Minute, LikeJava: 30 * time.Second} {
		var p retryState
		var wait time.Duration
		for range 100 {
			_, wait = like.nextStep(&p, &failure{step: stepConnect}, crowd.Advice{}, 0)
		}
		if wait != most {
			t.Errorf("%s waits for %v, want %v", like, wait, most)
		}
	}
}

const refusedConnect = `[{"channel":"/meta/connect","successful":false,"error":"500::busy"}]`

func TestConnectsAfterABrokenSocket(t *testing.T) {
	const held, immediate = "websocket", `websocket{"timeout":0}`
	for name, c := range map[string]struct {
		like   Like
		isLost bool
		want   []string // the connects of the last session, from the fault on
	}{
		"javascript keeps its session": {LikeJavaScript, false, []string{immediate, held}},
		"java keeps its session":       {LikeJava, false, []string{immediate, held}},
		"faye keeps its session":       {LikeFaye, false, []string{held}},
		"javascript loses its session": {LikeJavaScript, true, []string{immediate, held}},
		"faye loses its session":       {LikeFaye, true, []string{`long-polling{"timeout":0}`, held}},
	} {
		// The shorter run publishes nothing after the client's return.
		for _, duration := range []time.Duration{time.Second, 8 * time.Second} {
			t.Run(fmt.Sprint(name, " in ", duration), func(t *testing.T) {
				testenv.Run(t, func(t *testing.T) {
					server := crowdtest.New(t)
					server.Advice = `{"reconnect":"retry","timeout":60000}`
					var subscriber string
					var got []string
					server.Refuse = func(session string, n int, m *bayeux.Message) string {
						switch {
						case m.Channel == bayeux.MetaSubscribe:
							subscriber = session
							got = nil
						case m.Channel == bayeux.MetaConnect && session == subscriber:
							got = append(got, m.ConnectionType+string(m.Advice))
						case !strings.HasPrefix(m.Channel, "/meta/") && !c.isLost && n == 1: // This is the second publish.
							got = nil
							server.Cut(subscriber)
						}
						return ""
					}
					cfg := quickConfig(server.URL)
					cfg.Clients = 1
					cfg.Rooms = 1
					cfg.Publishers = 1
					cfg.Rate = 2
					cfg.Like = c.like
					cfg.Transport = crowd.WebSocket
					cfg.Duration = duration
					cfg.Grace = 8 * time.Second
					cfg.Plan = []Planned{{At: 250 * time.Millisecond, Act: act(func() { server.Forget(func(string, int) bool { return c.isLost }) })}}
					o := mustRun(t, cfg).Total
					if !slices.Equal(got, c.want) {
						t.Errorf("got the connects %q, want %q", got, c.want)
					}
					if o.Hit != 1 || o.Away != 0 || o.Back.Count != 1 || o.Refused != 0 {
						t.Errorf("got %+v, want one client that came back once, and no refused publish", o)
					}
					if c.like == LikeFaye {
						checkMillis(t, "back", o.Back.Max, retryFaye)
					}
				})
			})
		}
	}
}

func TestWhenARepeatedPollCountsAsBack(t *testing.T) {
	const hold = 40 * time.Second
	const accepted = `[{"channel":"/meta/connect","successful":true}]`
	nothing := func(*client) {}
	nextFault := func(c *client) { c.run.tally.beginWindow("another fault", c.run.now()) }
	for name, c := range map[string]struct {
		meanwhile func(*client)
		reply     string
		wantBack  bool // since it sent the poll
	}{
		"the room is quiet":        {nothing, accepted, true},
		"the next fault ends it":   {nextFault, refusedConnect, true},
		"it is refused late":       {nothing, refusedConnect, false},
		"the server never replies": {nextFault, "", false},
		"a message is overdue": {func(c *client) {
			c.room.markSent(10, 10*time.Second)
			c.room.addPublishOutcome(10, fateReceived)
		}, accepted, false},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				var a *client
				a = newLoneClient(t, Kind{Transport: crowd.LongPolling, Like: LikeFaye}, func(m *bayeux.Message) string {
					if m.Advice != "" {
						t.Errorf("got the advice %s, want none", m.Advice)
					}
					time.Sleep(hold)
					c.meanwhile(a)
					return c.reply
				})
				a.everConnected = true
				a.established = true
				a.failure = &failure{step: stepConnect}
				a.markDisconnected(0)
				time.Sleep(retryFaye)
				failed := a.tryConnect(stepConnect)
				if isBack := !a.away; isBack != c.wantBack {
					t.Fatalf("back: got %v, want %v (failure: %v)", isBack, c.wantBack, failed)
				}
				if c.wantBack {
					checkMillis(t, "back", a.hitIn.groups[0].back.percentiles().Max, retryFaye)
				}
				if c.reply == "" {
					checkMillis(t, "the deadline", toMillis(a.run.now()-retryFaye), 72*time.Second)
				}
			})
		})
	}
}

// A publisher gets no message that could end a held connect, so it must not wait for one.
func TestFayePublisherAsksForAnImmediateReply(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		var got bayeux.RawJSON
		c := newLoneClient(t, Kind{Transport: crowd.LongPolling, Like: LikeFaye}, func(m *bayeux.Message) string {
			got = m.Advice
			return successful(m, "")
		})
		c.publisher = &publisher{}
		c.everConnected = true
		c.established = true
		if failed := c.tryConnect(stepConnect); failed != nil || got != `{"timeout":0}` {
			t.Errorf("got the advice %q and the failure %v, want a timeout of 0 and no failure", got, failed)
		}
	})
}
