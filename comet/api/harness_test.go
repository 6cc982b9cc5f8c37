package api

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/cluster/oort/seti"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/presence"
	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/test/memstore"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const (
	token     = "0123456789abcdef0123456789abcdef"
	nextToken = "fedcba9876543210fedcba9876543210"
	bearer    = "Authorization: Bearer " + token
	odd       = "a \"b\" \\ c/d%2F?#\n\r\x00\u2028<é>日本語 😀"
)

func TestMain(m *testing.M) { testenv.Main(m) }

// fixture is a running comet with the API, whose channels below /kept are durable.
type fixture struct {
	*API
	tb   testing.TB
	kept *memstore.Log
	conn *memstore.Conn
	logs *observer.ObservedLogs
	via  http.Handler // the server, unless a test wants the API's own handler

	mu       sync.Mutex
	onAppend func(store.Record) // guarded by mu
}

type watchedStore struct {
	store.Store
	f *fixture
}

func (s watchedStore) Append(ctx context.Context, key string, r store.Record) (uint64, error) {
	s.f.mu.Lock()
	do := s.f.onAppend
	s.f.mu.Unlock()
	if do != nil {
		do(r)
	}
	return s.Store.Append(ctx, key, r)
}

func (f *fixture) beforeAppend(do func(store.Record)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.onAppend = do
}

func start(tb testing.TB) *fixture {
	f := &fixture{tb: tb, kept: memstore.New()}
	f.conn = f.kept.Conn()
	cfg := comet.DefaultConfig()
	cfg.Name, cfg.DurableChannels, cfg.Store = "alone", []string{"/kept/**"}, watchedStore{f.conn, f}
	server, err := comet.New(cfg)
	f.must(err)
	users, err := seti.New(seti.Config{Server: server, URL: "http://alone/cometd"})
	f.must(err)
	present, err := presence.New(presence.Config{Channels: []string{"/rooms/*"}, Server: server, Users: users})
	f.must(err)
	core, logs := observer.New(zap.DebugLevel)
	f.API, err = New(Config{Token: token + " , " + nextToken + "\n", Users: users, Presence: present, Log: zap.New(core)}, server)
	f.must(err)
	f.Install()
	f.via, f.logs = server, logs
	var running sync.WaitGroup
	ctx := testenv.Context(tb)
	running.Go(func() { server.Run(ctx) })
	running.Go(func() { users.Run(ctx) })
	running.Go(func() { present.Run(ctx) })
	tb.Cleanup(running.Wait)
	testenv.Until(tb, 10*requestTimeout, "the store is read", func() bool {
		_, err := server.History(tb.Context(), "/kept/a", 0, 1)
		return err == nil
	})
	return f
}

func (f *fixture) must(err error) {
	f.tb.Helper()
	if err != nil {
		f.tb.Fatal(err)
	}
}

type reply struct {
	status int
	header http.Header
	body   string
}

// send sends a request as it is. Headers are "Name: value".
func (f *fixture) send(method, target, body string, headers ...string) reply {
	f.tb.Helper()
	r, w := httptest.NewRequest(method, target, strings.NewReader(body)), httptest.NewRecorder()
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		r.Header.Add(name, value)
	}
	handler, forAPI := http.Handler(f.server), strings.HasPrefix(target, Prefix)
	if forAPI {
		handler = f.via
	}
	handler.ServeHTTP(w, r)
	got := reply{w.Code, w.Header(), strings.TrimSpace(w.Body.String())}
	if forAPI {
		conforms(f.tb, r, body, got)
	}
	return got
}

// call sends a request with the token.
func (f *fixture) call(method, target, body string, headers ...string) reply {
	f.tb.Helper()
	return f.send(method, Prefix+target, body, append(headers, bearer)...)
}

// want compares an answer, without the message for people, to JSON with sorted keys.
func (f *fixture) want(got reply, status int, body string) {
	f.tb.Helper()
	var v map[string]any
	f.must(json.Unmarshal([]byte(got.body), &v))
	delete(v, "message")
	if text, _ := json.Marshal(v); got.status != status || string(text) != body {
		f.tb.Errorf("got %d %s, want %d %s", got.status, got.body, status, body)
	}
}

// session makes a session over HTTP and returns its clientId.
func (f *fixture) session(user string, channels ...string) string {
	f.tb.Helper()
	id := f.bayeux(`{"channel":"/meta/handshake"}`)[0].ClientID
	f.poll(id)
	for _, channel := range channels {
		f.bayeux(`{"channel":"/meta/subscribe","clientId":"` + id + `","subscription":"` + channel + `"}`)
	}
	if user != "" {
		f.must(f.users.Associate(user, f.server.Session(id)))
	}
	return id
}

func (f *fixture) bayeux(body string) []bayeux.Message {
	f.tb.Helper()
	messages, err := bayeux.Parse([]byte(f.send("POST", "/cometd", body).body))
	f.must(err)
	return messages
}

func (f *fixture) poll(id string) []bayeux.Message {
	f.tb.Helper()
	return f.bayeux(`{"channel":"/meta/connect","clientId":"` + id + `","connectionType":"long-polling","advice":{"timeout":0}}`)
}

// received checks the messages that are queued for a session.
func (f *fixture) received(id string, want ...string) {
	f.tb.Helper()
	var got []string
	for _, m := range f.poll(id) {
		if m.Channel != bayeux.MetaConnect {
			got = append(got, string(m.Raw))
		}
	}
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		f.tb.Errorf("received %q, want %q", got, want)
	}
}

func message(channel, data string) string { return `{"channel":"` + channel + `","data":` + data + `}` }

func list(messages ...string) string { return "[" + strings.Join(messages, ",") + "]" }

func quote(text string) string {
	quoted, _ := json.Marshal(text)
	return string(quoted)
}
