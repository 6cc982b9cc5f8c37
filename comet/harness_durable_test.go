package comet_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fasthttp/websocket"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/resume"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/net/testhook"
	"github.com/halleycomet/halley/internal/test/memnet"
	"github.com/halleycomet/halley/internal/test/memstore"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// world is comets that share a store, and their clients, in virtual time. The channels below /d are durable.
type world struct {
	*testing.T
	network *memnet.Network
	log     *memstore.Log
	comets  []*reader
	users   []*user
	sent    int // numbers the messages
}

// newWorld must be called in testenv.Run.
func newWorld(t *testing.T) *world {
	return &world{T: t, network: testenv.Network(t), log: memstore.New()}
}

// reader is a comet with its way to the store.
type reader struct {
	*comet.Server
	w     *world
	host  *memnet.Host
	store *memstore.Conn
}

func (w *world) comet(change ...func(*comet.Config)) *reader {
	w.Helper()
	r := &reader{w: w, host: w.network.Host(fmt.Sprint("comet", len(w.comets))), store: w.log.Conn()}
	cfg := comet.DefaultConfig()
	cfg.Name, cfg.DurableChannels, cfg.Store, cfg.MaxInterval = r.host.Name(), []string{"/d/**"}, r.store, time.Hour
	for _, f := range change {
		f(&cfg)
	}
	var err error
	r.Server, err = comet.New(cfg)
	w.must(err)
	ln, err := r.host.Listen(":80")
	w.must(err)
	ctx, stop := context.WithCancel(testhook.WithHost(context.Background(), r.host))
	done := make(chan error)
	go func() { done <- r.Serve(ctx, ln) }()
	w.Cleanup(func() {
		stop()
		w.must(<-done)
		w.must(testhook.Check(r.Server))
	})
	w.comets = append(w.comets, r)
	synctest.Wait()
	return r
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) equal(what string, got, want any) {
	w.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		w.Fatalf("%s:\ngot  %v\nwant %v", what, got, want)
	}
}

// publish publishes the next n numbers, and returns them.
func (r *reader) publish(name string, n int) (numbers []int) {
	r.w.Helper()
	channel, err := r.Channel(name)
	r.w.must(err)
	for range n {
		r.w.sent++
		r.w.must(channel.Publish(nil, r.w.sent))
		numbers = append(numbers, r.w.sent)
	}
	synctest.Wait()
	return numbers
}

// count returns the sum of a metric of the comet. If labels are given, it takes only the series with one of these values.
func (r *reader) count(name string, labels ...string) (sum float64) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(r.Collector())
	families, err := registry.Gather()
	r.w.must(err)
	for _, f := range families {
		for _, m := range f.GetMetric() {
			isChosen := len(labels) == 0
			for _, label := range m.GetLabel() {
				isChosen = isChosen || slices.Contains(labels, label.GetValue())
			}
			if f.GetName() == "halley_comet_"+name && isChosen {
				sum += m.GetCounter().GetValue() + m.GetGauge().GetValue()
			}
		}
	}
	return sum
}

// settle lets all users read until nothing more comes, without letting time pass.
func (w *world) settle() {
	for slices.ContainsFunc(w.users, (*user).readOne) {
	}
	for _, r := range w.comets {
		w.must(testhook.Check(r.Server))
	}
}

// pass lets time pass while the users read.
func (w *world) pass(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(min(time.Second/2, time.Until(end))) {
		w.settle()
	}
	w.settle()
}

// user is a client that reads only when the test says so. What it has not read can be lost.
type user struct {
	w       *world
	host    *memnet.Host
	at      *reader
	id      string
	socket  *websocket.Conn // nil over HTTP
	ack     bayeux.RawJSON  // the last batch; empty without that extension
	tracker *resume.Tracker // nil without our extension
	counts  bool            // it acknowledges by count, as Halley's client does

	received int // the count of this session

	got     []int            // the data of the messages, where that is a number
	all     []bayeux.Message // messages and replies that the tracker has passed
	gaps    []resume.Gap
	doubles int // messages that the tracker has dropped

	mu         sync.Mutex
	connection int                // changes when what is on its way is lost
	unread     [][]bayeux.Message // answers or frames
}

// user returns a client with our extension that has no session yet.
func (w *world) user() *user {
	u := &user{w: w, host: w.network.Host(fmt.Sprint("user", len(w.users))), tracker: &resume.Tracker{}}
	w.Cleanup(u.host.Kill)
	w.users = append(w.users, u)
	return u
}

// overBoth runs a test over HTTP and over WebSocket.
func overBoth(t *testing.T, test func(w *world, socket bool)) {
	t.Parallel()
	for name, socket := range map[string]bool{"long-polling": false, "websocket": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) { test(newWorld(t), socket) })
		})
	}
}

// join begins a new session, and subscribes.
func (u *user) join(r *reader, socket bool, subscriptions ...string) *user {
	u.w.Helper()
	u.at, u.id = r, ""
	u.dial(socket)
	if u.ack != "" {
		u.ack = "0"
	}
	ext := bayeux.RawJSON(fmt.Sprintf(`{"ack":%t}`, u.ack != "" || u.counts))
	if u.counts {
		ext, u.received = ext.With(bayeux.ExtSession, `{"push":true}`), 0
	}
	u.send(`{"channel":"/meta/handshake","ext":` + string(ext) + `}`)
	u.readOne()
	for _, name := range subscriptions {
		u.subscribe(name)
	}
	return u
}

// leave loses all that has not been read.
func (u *user) leave() {
	if u.socket != nil {
		u.socket.Close()
		u.socket = nil
	}
	u.mu.Lock()
	u.connection, u.unread = u.connection+1, nil
	u.mu.Unlock()
	synctest.Wait()
}

// reconnect goes on with the session on a new connection.
func (u *user) reconnect(socket bool) {
	u.dial(socket)
	u.connect()
}

func (u *user) dial(socket bool) {
	u.leave()
	if !socket {
		return
	}
	conn := u.openSocket()
	u.socket = conn
	go func(connection int) {
		for {
			_, frame, err := conn.ReadMessage()
			if err != nil {
				return
			}
			u.arrive(connection, frame)
		}
	}(u.connection)
}

// openSocket returns a socket that nobody reads yet.
func (u *user) openSocket() *websocket.Conn {
	conn, resp, err := (&websocket.Dialer{NetDialContext: u.host.DialContext}).Dial("ws://"+u.at.host.Addr(80)+"/cometd", nil)
	u.w.must(err)
	resp.Body.Close()
	return conn
}

func (u *user) arrive(connection int, text []byte) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if messages, _ := bayeux.Parse(text); connection == u.connection && len(messages) > 0 {
		u.unread = append(u.unread, messages)
	}
}

// send sends messages, in which % stands for the clientId.
func (u *user) send(messages string) {
	body := "[" + strings.ReplaceAll(messages, "%", u.id) + "]"
	defer synctest.Wait()
	if u.socket != nil {
		_ = u.socket.WriteMessage(websocket.TextMessage, []byte(body)) // the comet may have closed it
		return
	}
	go func(url string, connection int) {
		client := http.Client{Transport: &http.Transport{DialContext: u.host.DialContext, DisableKeepAlives: true}}
		request, _ := http.NewRequestWithContext(context.Background(), http.MethodPost, url, strings.NewReader(body))
		if resp, err := client.Do(request); err == nil {
			defer resp.Body.Close()
			answer, _ := io.ReadAll(resp.Body)
			u.arrive(connection, answer)
		}
	}("http://"+u.at.host.Addr(80)+"/cometd", u.connection)
}

func (u *user) connect() {
	ext := bayeux.RawJSON("").With("ack", u.ack)
	if u.tracker != nil {
		ext = ext.With(resume.Ext, u.tracker.Connect())
	}
	if u.counts {
		ext = ext.With(bayeux.ExtReceived, bayeux.RawJSON(strconv.Itoa(u.received)))
	}
	u.send(`{"channel":"/meta/connect","clientId":"%","ext":` + string(ext) + `}`)
}

func (u *user) subscribe(name string) {
	ext := bayeux.RawJSON("{}")
	if u.tracker != nil {
		ext = ext.With(resume.Ext, u.tracker.Subscribe(name))
	}
	u.subscribeWith(name, string(ext))
}

func (u *user) subscribeWith(name, ext string) {
	u.send(fmt.Sprintf(`{"channel":"/meta/subscribe","clientId":"%%","subscription":%q,"ext":%s}`, name, ext))
}

func (u *user) unsubscribe(name string) {
	u.tracker.Unsubscribe(name)
	u.send(fmt.Sprintf(`{"channel":"/meta/unsubscribe","clientId":"%%","subscription":%q}`, name))
}

// readOne handles the oldest answer or frame, if there is one.
func (u *user) readOne() bool { return u.readAt(0) }

// readAt lets an HTTP answer overtake i others.
func (u *user) readAt(i int) bool {
	synctest.Wait()
	u.mu.Lock()
	if len(u.unread) == 0 {
		u.mu.Unlock()
		return false
	}
	i = min(i, len(u.unread)-1)
	messages := u.unread[i]
	u.unread = slices.Delete(u.unread, i, i+1)
	u.mu.Unlock()
	for _, m := range messages {
		u.handle(m)
	}
	return true
}

func (u *user) handle(m bayeux.Message) {
	if !m.HasSuccessful || m.ExtField("halley.counted") == "true" {
		u.received++
	}
	isGap := m.Channel == resume.GapChannel && !m.HasSuccessful
	if isGap && m.Data != "null" {
		u.w.Errorf("a gap has the data %q, want null: CometD's Java client discards a message without data", m.Data)
	}
	if u.tracker != nil {
		pass, gaps := u.tracker.Receive(&m)
		u.gaps = append(u.gaps, gaps...)
		if !pass {
			if m.Data != "" && !isGap {
				u.doubles++
			}
			return
		}
	}
	u.all = append(u.all, m)
	if n, err := strconv.Atoi(string(m.Data)); err == nil {
		u.got = append(u.got, n)
	}
	switch {
	case !m.Successful:
	case m.Channel == bayeux.MetaHandshake:
		u.id = m.ClientID
		u.connect()
	case m.Channel == bayeux.MetaConnect && m.Advice.Field("reconnect") != `"none"`:
		if u.ack != "" {
			u.ack = m.ExtField("ack")
		}
		u.connect()
	}
}

// last returns the newest message or reply on a channel.
func (u *user) last(channel string) *bayeux.Message {
	for i := range slices.Backward(u.all) {
		if u.all[i].Channel == channel {
			return &u.all[i]
		}
	}
	return &bayeux.Message{}
}

// plainUser returns a client without our extension.
func (w *world) plainUser() *user {
	u := w.user()
	u.tracker = nil
	return u
}

func (w *world) checkPromise(when string, whole bool) {
	kept, channelOf := map[string][]int{}, map[int]string{}
	for _, r := range w.log.Records() {
		n, _ := strconv.Atoi(string(bayeux.RawJSON(r.Message).Field("data")))
		kept[r.Channel], channelOf[n] = append(kept[r.Channel], n), r.Channel
	}
	for i, u := range w.users {
		got := map[string][]int{}
		for _, n := range u.got {
			got[channelOf[n]] = append(got[channelOf[n]], n)
		}
		for channel, want := range kept {
			if !whole {
				want = want[:min(len(want), len(got[channel]))]
			}
			if !slices.Equal(got[channel], want) || len(u.gaps) > 0 {
				w.Fatalf("%s: user %d has of %s\n%v, gaps %v; the log has\n%v", when, i, channel, got[channel], u.gaps, kept[channel])
			}
		}
	}
}
