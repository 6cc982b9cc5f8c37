package api

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestPublishToAUser(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t)
		first, second, other := f.session(odd), f.session(odd, "/a"), f.session("bob", "/a")
		to := func(channel, user string) string { return message(channel, quote(odd)+`,"user":`+quote(user)) }
		got := f.call("POST", "publish", list(to("/a", odd), to("/a", "offline"), message("/a", "1"), to("/service/b", odd)))
		f.want(got, 200, `{"results":[{},{},{},{}]}`)
		f.received(first, message("/a", quote(odd)), message("/service/b", quote(odd)))
		f.received(second, message("/a", quote(odd)), message("/a", "1"), message("/service/b", quote(odd)))
		f.received(other, message("/a", "1"))

		f.users = nil
		f.want(f.call("POST", "publish", to("/a", "bob")), 501, `{"error":"no_users"}`)
		f.want(f.call("GET", "users/bob", ""), 501, `{"error":"no_users"}`)
	})
}

func TestLookUpAUser(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t)
		id := f.session(odd, "/a", "/oort/cloud")
		f.call("POST", "publish", message("/a", "1"))
		for _, f.via = range []http.Handler{f.API, f.server} {
			got := f.call("GET", "users/"+url.PathEscape(odd), "")
			const want = `["http://alone/cometd","long-polling","192.0.2.1",["/a"],1,["/oort/cloud"]]`
			if facts := gjson.Get(got.body, "sessions.0.[comet,transport,address,channels,queue,refusals.#.channel]").Raw; facts != want || strings.Contains(got.body, id) {
				t.Errorf("%s in %s", facts, got.body)
			}
			f.want(f.call("GET", "users/%2E%2E", ""), 200, `{"count":0,"missing":[],"recent":[],"sessions":[]}`)
			for _, bad := range []string{"", "%FF", "bob?reconnect=true"} {
				f.want(f.call("GET", "users/"+bad, ""), 400, `{"error":"bad_request"}`)
			}
		}
	})
}

func TestDisconnectAUser(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t)
		other := f.session("bob")
		for _, query := range []string{"", "?reconnect=false", "?reconnect=true"} {
			id := f.session("ann")
			f.want(f.call("DELETE", "users/ann?reconnect=1", ""), 400, `{"error":"bad_request"}`)
			answered := make(chan string)
			go func() {
				answered <- f.send("POST", "/cometd", `{"channel":"/meta/connect","clientId":"`+id+`","connectionType":"long-polling"}`).body
			}()
			testenv.Until(t, 10*requestTimeout, "the connect is held", func() bool { return f.server.Session(id).Inspect().Held })
			got := f.call("DELETE", "users/ann"+query, "")
			told := <-answered
			if gjson.Get(got.body, "count").Int() != 1 || strings.Contains(told, `"reconnect":"handshake"`) != (query == "?reconnect=true") {
				t.Errorf("%q: %s; the client got %s", query, got.body, told)
			}
			if f.server.Session(id) != nil || f.server.Session(other) == nil {
				t.Errorf("%q has not ended exactly the user's session", query)
			}
		}
	})
}

func TestDeleteWithABodyDoesNothing(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t)
		for _, f.via = range []http.Handler{f.API, f.server} {
			f.session("ann")
			for _, body := range []string{`{"reconnect":true}`, "reconnect=true", strings.Repeat("x", 2000)} {
				f.want(f.call("DELETE", "users/ann", body), 400, `{"error":"bad_request"}`)
			}
			if got := f.call("DELETE", "users/ann", ""); gjson.Get(got.body, "count").Int() != 1 {
				t.Errorf("without a body: %s", got.body)
			}
		}
		if hasContent(&request{body: func(int) ([]byte, *failure) { return []byte("{ }\n"), nil }}) {
			t.Error("an empty object counts as a body")
		}
	})
}

func TestRemoveAUserFromAChannel(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t)
		route := "users/" + url.PathEscape(odd) + "/subscriptions"
		for _, f.via = range []http.Handler{f.API, f.server} {
			plain, elsewhere, other := f.session(odd, "/kept/a"), f.session(odd, "/b"), f.session("bob", "/kept/a")
			told := f.bayeux(`{"channel":"/meta/handshake","ext":{"halley.session":{}}}`)[0].ClientID
			f.must(f.users.Associate(odd, f.server.Session(told)))
			f.bayeux(`{"channel":"/meta/subscribe","clientId":"` + told + `","subscription":["/kept/a","/b"],"ext":{"halley.resume":{}}}`)
			for query, code := range map[string]string{
				"": "bad_request", "?channel=/a&channel=/b": "bad_request", "?channel=kept": "bad_channel", "?channel=/presence/rooms/1": "bad_channel",
			} {
				f.want(f.call("DELETE", route+query, ""), 400, `{"error":"`+code+`"}`)
			}
			f.want(f.call("DELETE", route+"?channel=/b", `{"channel":"/kept/a"}`), 400, `{"error":"bad_request"}`)
			f.want(f.call("GET", route, ""), 405, `{"error":"method_not_allowed"}`)
			f.want(f.call("DELETE", "users/subscriptions", ""), 200, `{"count":0,"missing":[],"sessions":[]}`)

			if got := f.call("DELETE", route+"?channel=/kept/*", ""); gjson.Get(got.body, "count").Int() != 2 {
				t.Errorf("%s, want 2 sessions", got.body)
			}
			if f.server.Session(plain) != nil || f.server.Session(elsewhere) == nil {
				t.Error("not exactly the session that cannot be told has ended")
			}
			f.call("POST", "publish", message("/kept/a", "1"))
			testenv.Until(t, 10*requestTimeout, "bob gets the message", func() bool { return len(f.poll(other)) > 1 })
			f.call("POST", "publish", message("/b", "2"))
			got := f.send("POST", "/cometd", `{"channel":"/meta/connect","clientId":"`+told+`"}`).body
			if want := `["/meta/unsubscribe","/b","/meta/connect"]`; gjson.Get(got, "#.channel").Raw != want {
				t.Errorf("%s, want %s", got, want)
			}
		}
	})
}
