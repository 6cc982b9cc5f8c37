package balancer

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/balancer/internal/limit"
	"github.com/halleycomet/halley/balancer/internal/reply"
	"github.com/halleycomet/halley/balancer/internal/wssession"
	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/movewire"
	"github.com/halleycomet/halley/internal/web/tarpit"
)

// Losses count for all addresses that one client may have.
func TestShortLivedOfANetwork(t *testing.T) {
	b, err := New(quickConfig(), gossipOf())
	if err != nil {
		t.Fatal(err)
	}
	first, second := netip.MustParseAddr("2001:db8::1"), netip.MustParseAddr("2001:db8::2")
	b.lossBackoff.NoteSession(b.conf().addressKey(first), "x", time.Now())
	b.delaySessionLost(&request{conf: b.live.current.Load(), RoutingKeys: fleet.RoutingKeys{IP: first, ClientID: "x"}})
	b.lossBackoff.NoteSession(b.conf().addressKey(second), "y", time.Now())
	if !b.lossBackoff.MayDelay("y") {
		t.Error("another address of the client is not slowed")
	}
}

// The backoff also applies to answers on the fast path.
func TestShortLivedOnTheFastPath(t *testing.T) {
	needsFastPath(t)
	var sessions atomic.Int64
	a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); strings.Contains(string(body), "handshake") {
			fmt.Fprintf(w, `[{"id":"1","channel":"/meta/handshake","successful":true,"clientId":"s%d"}]`, sessions.Add(1))
			return
		}
		io.WriteString(w, `[{"id":"1","channel":"/meta/connect","successful":false,"error":"402::session_unknown","advice":{"reconnect":"handshake"}}]`)
	})
	b := runBalancer(t, quickConfig(), gossipOf(a))
	began := time.Now()
	for n := range 3 {
		conn := b.connection()
		br := bufio.NewReader(conn)
		io.WriteString(conn, rawRequest(handshakeBody))
		httpAnswer(t, br)
		io.WriteString(conn, rawRequest(connectBody("1", fmt.Sprintf("s%d", n+1))))
		if _, got := httpAnswer(t, br); !strings.Contains(got, "402::") {
			t.Fatal(got)
		}
	}
	if took := time.Since(began); took < 3*tarpit.First {
		t.Errorf("three sessions were lost within %v", took)
	}
	b.until("the fast path has counted an answer", func() bool { return b.fastAnswers() > 0 })
}

// The backoff also applies when the balancer itself reports the loss.
func TestShortLivedOfADeadComet(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		a, other := newFakeComet(t, "a", answerOK), newFakeComet(t, "b", answerOK)
		b := runBalancer(t, quickConfig(), gossipOf(a, other))
		a.kill()
		b.untilState(a, lifecycle.Down)
		began := time.Now()
		for range 2 {
			id := a.clientID()
			b.lossBackoff.NoteSession(netip.MustParseAddr("127.0.0.1"), id, time.Now())
			if got := b.post(connectBody("1", id)).one(t); got.Error != "402::session_unknown" {
				t.Fatalf("%+v", got)
			}
		}
		if took := time.Since(began); took < tarpit.First {
			t.Errorf("two sessions were lost within %v", took)
		}
	})
}

// A client that loses each session right after its handshake is slowed down, even on new connections. Other clients at
// its address are not.
func TestClientWithoutCookies(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		const rounds = 6
		var sessions atomic.Int64
		comet := func(w http.ResponseWriter, r *http.Request) { // as CometD's server does it
			body, _ := io.ReadAll(r.Body)
			var in []struct{ ID, Channel, ClientID string }
			_ = json.Unmarshal(body, &in)
			_, err := r.Cookie("BAYEUX_BROWSER")
			switch {
			case in[0].Channel == "/meta/handshake":
				fmt.Fprintf(w, `[{"id":%q,"channel":"/meta/handshake","successful":true,"clientId":"s%d"}]`, in[0].ID, sessions.Add(1))
			case err != nil:
				fmt.Fprintf(w, `[{"id":%q,"channel":"/meta/connect","successful":false,"error":"402::session_unknown","advice":{"reconnect":"handshake","interval":0}}]`, in[0].ID)
			default:
				fmt.Fprintf(w, `[{"id":%q,"channel":"/meta/connect","successful":true}]`, in[0].ID)
			}
		}
		b := runBalancer(t, quickConfig(), gossipOf(newFakeComet(t, "a", comet), newFakeComet(t, "b", comet)))
		client := &http.Client{Transport: &http.Transport{DialContext: testenv.Dialer(t), DisableKeepAlives: true}}
		post := func(body, cookie string) (clientID, whole string) {
			r, err := http.NewRequest(http.MethodPost, "http://"+b.addr+"/cometd", strings.NewReader(body))
			if err != nil {
				t.Fatal(err)
			}
			r.Header.Set("Content-Type", "application/json")
			if cookie != "" {
				r.Header.Set("Cookie", "BAYEUX_BROWSER="+cookie)
			}
			res, err := client.Do(r)
			if err != nil {
				t.Fatal(err)
			}
			defer res.Body.Close()
			answer, _ := io.ReadAll(res.Body)
			var replies []struct{ ClientID string }
			if json.Unmarshal(answer, &replies) != nil || len(replies) != 1 {
				t.Fatalf("%s", answer)
			}
			return replies[0].ClientID, string(answer)
		}
		begin := func() string {
			id, _ := post(`[{"id":"1","channel":"/meta/handshake","version":"1.0","supportedConnectionTypes":["long-polling"]}]`, "")
			return id
		}
		var least time.Duration
		began := time.Now()
		for n := range rounds {
			if _, answer := post(connectBody("1", begin()), ""); !strings.Contains(answer, "402::") {
				t.Fatal(answer)
			}
			if n > 0 {
				least += tarpit.First << (n - 1)
			}
		}
		if took := time.Since(began); took < least {
			t.Errorf("%d sessions were lost within %v, which should take %v at least", rounds, took, least)
		}
		began = time.Now()
		if _, answer := post(connectBody("1", begin()), "any"); strings.Contains(answer, "402::") {
			t.Error(answer)
		}
		if took := time.Since(began); took > testenv.Bound(tarpit.First<<(rounds-2)) {
			t.Errorf("one that has cookies waited %v", took)
		}
	})
}

// A client that one rolling restart after another moves would come back later each time.
func TestMoveByADrainDoesNotSlowTheNextSession(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		leaving, other := newFakeComet(t, "a", answerOK), newFakeComet(t, "b", answerOK)
		b := runBalancer(t, quickConfig(), gossipOf(leaving, other))
		if err := b.Drain("a", true); err != nil {
			t.Fatal(err)
		}
		b.untilState(leaving, lifecycle.Draining)
		ip, moved, next := netip.MustParseAddr("127.0.0.1"), leaving.clientID(), other.clientID()
		b.lossBackoff.NoteSession(ip, moved, time.Now())
		if b.delaySessionLost(&request{conf: b.live.current.Load(), RoutingKeys: fleet.RoutingKeys{IP: ip, ClientID: moved}}) {
			t.Error("the client is said to keep losing its sessions")
		}
		b.lossBackoff.NoteSession(ip, next, time.Now())
		if b.lossBackoff.MayDelay(next) {
			t.Error("the move counts as a loss")
		}
	})
}

// A subscribe that is refused all the same ends the session, whose client would hear
// nothing otherwise: it handshakes, and subscribes anew.
func TestRefusedSubscribeEndsTheSession(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a, ask, makeRoom := behindAFullComet(t)
		session, other := a.clientID(), a.clientID()
		if r := ask(`[{"id":"1","channel":"/meta/subscribe","clientId":"` + session + `","subscription":"/x"}]`); r.Error != "402::session_unknown" || r.Advice != nil {
			t.Errorf("the subscribe: %+v", r)
		}
		makeRoom()
		if r := ask(connectBody("2", other)); r.failed() {
			t.Errorf("another session: %+v", r)
		}
		if r := ask(connectBody("2", session)); r.Error != "402::session_unknown" || !r.advises("handshake") {
			t.Errorf("the next poll: %+v", r)
		}
		if r := ask(connectBody("3", session)); r.failed() {
			t.Errorf("it is told more than once: %+v", r)
		}
	})
}

// behindAFullComet is a client whose comet has no room until makeRoom is called. ask returns the last reply.
func behindAFullComet(t *testing.T) (a *fakeComet, ask func(body string) parsedReply, makeRoom func()) {
	t.Helper()
	a = newFakeComet(t, "a", answerOK)
	cfg := quickConfig()
	cfg.Limits.Comet.MaxConns, cfg.Limits.Comet.MaxQueue = 1, 0
	b := runBalancer(t, cfg, gossipOf(a))
	full, _ := resourcesOf(b.comet(a)).permits.TryAcquire(limit.ForTunnel)
	conn := b.connection() // the fast path's, if there are any
	conn.SetDeadline(time.Now().Add(time.Minute))
	br := bufio.NewReader(conn)
	return a, func(body string) parsedReply {
		t.Helper()
		io.WriteString(conn, rawRequest(body))
		var got httpResult
		_, got.body = httpAnswer(t, br)
		if err := json.Unmarshal([]byte(got.body), &got.replies); err != nil {
			t.Fatalf("%v in %s", err, got.body)
		}
		return got.replies[len(got.replies)-1]
	}, full.Release
}

// Other messages in the batch keep their own refusal. The session is ended once, by the connect in the batch or else by
// the next one.
func TestRefusedBesideASubscribe(t *testing.T) {
	messages, err := bayeux.Parse([]byte(`[{"channel":"/chat"},{"channel":"/meta/subscribe"},{"channel":"/meta/connect"}]`))
	if err != nil {
		t.Fatal(err)
	}
	for _, polls := range []bool{true, false} {
		var b Balancer
		rq := &request{messages: messages, subscribes: true}
		rq.ClientID = "x"
		if !polls {
			rq.messages = messages[:2]
		}
		o := b.endSessionIfSubscribeRefused(rq, &outcome{reply: reply.Refusal(bayeux.ErrorNoComet)})
		for i, want := range []bayeux.Error{bayeux.ErrorNoComet, bayeux.ErrorSessionUnknown, bayeux.ErrorSessionUnknown}[:len(rq.messages)] {
			if got := o.reply(&messages[i]); got.Successful || got.Error != want {
				t.Errorf("%s: %+v", messages[i].Channel, got)
			}
		}
		if b.endedSessions.Has("x") == polls {
			t.Errorf("with a poll: %v, the next is told: %v", polls, !polls)
		}
	}
}

// If a poll came with a subscribe that is refused, its reply tells the client at once that the session is over.
func TestPollBesideARefusedSubscribe(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		v := newVirtualNet(t)
		a := v.comet("a", answerOK)
		cfg := DefaultConfig()
		cfg.Limits.Comet.MaxConns, cfg.Limits.Comet.MaxQueue = 1, 0
		b, conn := v.run(cfg, gossipOf(a))
		full, _ := resourcesOf(b.comet(a)).permits.TryAcquire(limit.ForTunnel)
		defer full.Release()
		batch := `[{"id":"4","channel":"/meta/connect","clientId":"%","connectionType":"long-polling"},` +
			`{"id":"1","channel":"/meta/subscribe","clientId":"%","subscription":"/x"}]`
		io.WriteString(conn, rawRequest(strings.ReplaceAll(batch, "%", a.clientID())))
		_, got := httpAnswer(t, bufio.NewReader(conn))
		var replies []parsedReply
		if err := json.Unmarshal([]byte(got), &replies); err != nil || len(replies) == 0 || !replies[len(replies)-1].advises("handshake") {
			t.Errorf("%s, %v", got, err)
		}
	})
}

// Repeated polls for a session that was reported lost are delayed more each time. Handshakes and other sessions are
// not.
func TestTarpit(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		testTarpit(t)
	})
}

// testTarpit returns the longest times of the answers that are not to be delayed: the first, and that to another session.
func testTarpit(t *testing.T) (first, another time.Duration) {
	for _, owner := range []string{"alive", "down"} {
		a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
			io.WriteString(w, `[{"id":"1","channel":"/meta/connect","successful":false,"error":"402::session_unknown"}]`)
		})
		b := runBalancer(t, quickConfig(), gossipOf(a, newFakeComet(t, "b", answerOK)))
		if owner == "down" {
			a.kill()
			b.untilState(a, lifecycle.Down)
		}
		conn := b.connection()
		conn.SetDeadline(time.Now().Add(time.Minute))
		br := bufio.NewReader(conn)
		ask := func(body string) time.Duration {
			began := time.Now()
			io.WriteString(conn, rawRequest(body))
			if _, got := httpAnswer(t, br); !strings.Contains(got, "402::") {
				t.Fatal(got)
			}
			return time.Since(began)
		}
		lost, other := connectBody("1", a.clientID()), connectBody("1", a.clientID())
		first = max(first, ask(lost))
		for n := range 4 {
			if took := ask(lost); took < tarpit.First<<n {
				t.Errorf("with a comet that is %s, answer %d took %v, want at least %v", owner, n+2, took, tarpit.First<<n)
			}
		}
		another = max(another, ask(other))
	}
	return first, another
}

// Otherwise the client could go on through another balancer, without its subscription.
func TestSubscribeThatIsRefusedOnAWebSocketEndsTheSessionAtItsComet(t *testing.T) {
	withReluctantComet(t, 0, func(t *testing.T, b *testBalancer, c *reluctantComet) {
		end := movewire.Request{Key: reluctantKey, Verb: movewire.End, ClientID: c.clientID()}
		var endings atomic.Int64
		c.serve(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get(movewire.Header) == end.String() {
				endings.Add(1)
			}
			io.WriteString(w, "{}")
		})
		for channel, want := range map[string]int64{bayeux.MetaSubscribe: 1, bayeux.MetaConnect: 0, "/chat": 0} {
			frame := wsframe.Masked(wsframe.Message{Op: wsframe.OpText, Payload: fmt.Appendf(nil, `[{"channel":%q,"clientId":%q}]`, channel, end.ClientID)})
			s := &webSocket{b: b.Balancer, targetSession: end.ClientID}
			negotiated, _ := wsframe.ReadNegotiated("")
			s.dialogue, _ = wssession.New(negotiated)
			s.refuseFrames(append(frame, frame...), reply.TryAgain)
			if got := endings.Swap(0); got != want {
				t.Errorf("%s: the comet got %d orders to end the session, want %d", channel, got, want)
			}
		}
	})
}
