package api

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestPublishArrivesAsSent(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t)
		id := f.session("", "/**")
		first, second := message("/a b/!#$()+-.@_{}~", quote(odd)), message("/b", "{ \"n\": 12345678901234567890.10,\n\"\\u00e9\": null }")
		f.want(f.call("POST", "publish", first), 200, `{}`)
		f.want(f.call("POST", "publish", list(second, message("/b", "null"), first)), 200, `{"results":[{},{},{}]}`)
		f.want(f.call("POST", "publish", `[]`), 200, `{"results":[]}`)
		f.received(id, first, second, message("/b", "null"), first)
	})
}

func nested(depth int) string { return strings.Repeat("[", depth) + strings.Repeat("]", depth) }

func TestBadMessageStopsTheWholeList(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t)
		id := f.session("ann", "/**")
		for body, code := range map[string]string{
			`{"data":1}`:                                              "bad_channel",
			message("orders", "1"):                                    "bad_channel",
			message("/é", "1"):                                        "bad_channel",
			message(`/a\"\n`, "1"):                                    "bad_channel",
			message("/a/*", "1"):                                      "bad_channel",
			message("/meta/connect", "1"):                             "bad_channel",
			message("/oort/cloud", "1"):                               "bad_channel",
			message("/seti/all", "1"):                                 "bad_channel",
			message("/service/echo", "1"):                             "bad_channel",
			message("/service/oort", `1,"user":"ann"`):                "bad_channel",
			message("/service/resume", `1,"user":"ann"`):              "bad_channel",
			message("/seti", `1,"user":"ann"`):                        "bad_channel",
			`{"channel":"/a"}`:                                        "bad_request",
			message("/a", nested(maxDepth+1)):                         "bad_request",
			message("/a", `1,"users":["ann"]`):                        "bad_request",
			message("/a", `1,"user":""`):                              "bad_request",
			message("/a", `1,"user":null`):                            "bad_request",
			message("/a", `1,"user":1.5`):                             "bad_request",
			message("/a", `1,"user":"ann","user":"bob"`):              "bad_request",
			message("/a", `1,"user":"`+strings.Repeat("x", 1025)+`"`): "bad_request",
			message("/a", `1,"sender":""`):                            "bad_request",
			message("/a", `1,"sender":"ann","sender":"bob"`):          "bad_request",
			message("/a", `1,"sender":"ann","user":"bob"`):            "bad_request",
			message("/kept/a", `1,"user":"ann"`):                      "durable_user",
		} {
			f.want(f.call("POST", "publish", body), 400, `{"error":"`+code+`"}`)
			f.want(f.call("POST", "publish", list(message("/a", "1"), body)), 400, `{"error":"`+code+`","index":1,"results":[]}`)
		}
		for _, body := range []string{"", "1", "[1]", "{", message("/a", "\"\xff\""), message("/a", `1,"data":2`), message("/a", nested(200))} {
			f.want(f.call("POST", "publish", body), 400, `{"error":"bad_request"}`)
		}
		f.want(f.call("POST", "publish?user=ann", message("/a", "1")), 400, `{"error":"bad_request"}`)
		f.want(f.call("POST", "publish", list(slices.Repeat([]string{message("/a", "1")}, maxBatch+1)...)), 413, `{"error":"too_large"}`)
		f.received(id)
		f.want(f.call("POST", "publish", message("/a", nested(maxDepth))), 200, `{}`)
	})
}

// position returns that of the i-th record in the store.
func (f *fixture) position(i int) uint64 { return f.kept.Records()[i].Position }

func TestIdempotencyKey(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t)
		const key = "Idempotency-Key: order-17"
		twice := list(message("/kept/a", "1"), message("/kept/a", "1"))
		for range 2 {
			got := f.call("POST", "publish", twice, key)
			f.want(got, 200, fmt.Sprintf(`{"results":[{"position":%d},{"position":%d}]}`, f.position(0), f.position(1)))
		}
		for i, headers := range [][]string{{key}, {key + "b"}, nil, nil} {
			got := f.call("POST", "publish", message("/kept/a", "2"), headers...)
			f.want(got, 200, fmt.Sprintf(`{"position":%d}`, f.position(2+i)))
		}
		mixed := list(message("/kept/a", "3"), message("/plain", "3"))
		f.want(f.call("POST", "publish", mixed, key), 400, `{"error":"not_durable","index":1,"results":[]}`)
		for _, headers := range [][]string{{key, key}, {"Idempotency-Key: "}, {key + strings.Repeat("x", maxKey)}} {
			f.want(f.call("POST", "publish", twice, headers...), 400, `{"error":"bad_request"}`)
		}
		if n := len(f.kept.Records()); n != 6 {
			t.Errorf("%d messages are kept", n)
		}
	})
}

func TestListFailsHalfWay(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		fault  func(f *fixture, on bool)
		status int
	}{
		"not_kept":      {func(f *fixture, on bool) { f.kept.SetFull(on) }, 503},
		"store_timeout": {func(f *fixture, on bool) { f.kept.SetDown(on) }, 504},
	} {
		testenv.Run(t, func(t *testing.T) {
			f := start(t)
			f.beforeAppend(func(r store.Record) { c.fault(f, r.Channel == "/kept/b") })
			body, key := list(message("/kept/a", "1"), message("/kept/b", "2"), message("/kept/c", "3")), "Idempotency-Key: k"
			got := f.call("POST", "publish", body, key)
			f.want(got, c.status, fmt.Sprintf(`{"error":%q,"index":1,"results":[{"position":%d}]}`, name, f.position(0)))
			if n := len(f.kept.Records()); n != 1 {
				t.Errorf("%s: %d messages are kept", name, n)
			}
			f.beforeAppend(nil)
			c.fault(f, false)
			got = f.call("POST", "publish", body, key)
			f.want(got, 200, fmt.Sprintf(`{"results":[{"position":%d},{"position":%d},{"position":%d}]}`, f.position(0), f.position(1), f.position(2)))
		})
	}
}

func TestSlowStoreEndsAListInTime(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t)
		f.beforeAppend(func(store.Record) { time.Sleep(3 * time.Second) })
		began := time.Now()
		got := f.call("POST", "publish", list(slices.Repeat([]string{message("/kept/a", "1")}, 20)...))
		if got.status < 500 || time.Since(began) > requestTimeout+3*time.Second {
			t.Errorf("%v after %v", got, time.Since(began))
		}
	})
}

func TestListenerDeletes(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t)
		id := f.session("", "/**")
		channel, err := f.server.Channel("/b")
		f.must(err)
		channel.AddListener(func(*comet.Message) bool { return false })
		got := f.call("POST", "publish", list(message("/a", "1"), message("/b", "2"), message("/c", "3")))
		f.want(got, 422, `{"error":"message_deleted","index":1,"results":[{}]}`)
		f.received(id, message("/a", "1"))
	})
}

func TestPublishAsWithFaye(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t)
		id := f.session("", "/**")
		body := message("/a", quote(odd)+`,"id":"7","ext":{"password":"secret"}`)
		for _, got := range []reply{
			f.send("POST", "/cometd", body, bearer),
			f.send("POST", "/cometd/", list(body), bearer),
			f.send("POST", "/cometd", "message="+url.QueryEscape(body), bearer, "Content-Type: application/x-www-form-urlencoded"),
		} {
			if got.status != 200 || got.body != `[{"id":"7","channel":"/a","successful":true}]` {
				t.Errorf("%v", got)
			}
		}
		f.received(id, slices.Repeat([]string{message("/a", quote(odd))}, 3)...)

		for _, got := range []reply{
			f.send("POST", "/cometd", body),
			f.send("POST", "/cometd", body, bearer+"x"),
			f.send("POST", "/cometd", body, bearer, "Sec-Fetch-Site: same-origin"),
			f.send("POST", "/cometd", message("/a", `1,"clientId":"gone"`), bearer),
		} {
			if got.status == 200 || !strings.Contains(got.body, string(bayeux.ErrorSessionUnknown)) {
				t.Errorf("%v", got)
			}
		}
		f.want(f.send("POST", "/cometd", message("/oort/cloud", "1"), bearer), 400, `{"error":"bad_channel"}`)
		f.want(f.send("POST", "/cometd", message("/a", `1,"user":"ann"`), bearer), 400, `{"error":"bad_request"}`)
		for _, path := range []string{"/elsewhere", "/cometd/%2e%2e/elsewhere"} {
			if got := f.send("POST", path, body, bearer); got.status != 404 {
				t.Errorf("%v", got)
			}
		}
		f.received(id)
	})
}

func TestListAsWithFaye(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t)
		id := f.session("", "/**")
		one, two := message("/a", "1"), message("/b", "2")
		for _, path := range []string{"/cometd", "//cometd/halley/v1/publish"} {
			if got := f.send("POST", path, list(one, two), bearer); got.status != 200 || strings.Count(got.body, "true") != 2 {
				t.Errorf("%v", got)
			}
			f.received(id, one, two)
		}
		f.want(f.send("POST", "/cometd", list(one, message("/meta/connect", "1")), bearer), 400, `{"error":"bad_channel","index":1,"results":[]}`)
		f.want(f.send("POST", "/cometd", list(slices.Repeat([]string{one}, maxBatch+1)...), bearer), 413, `{"error":"too_large"}`)
		for header, status := range map[string]int{bearer + "x": 401, "X: no token": 401, "Sec-Fetch-Site: same-origin": 200} {
			if got := f.send("POST", "/cometd", list(one, two), header); got.status != status {
				t.Errorf("%s: %v", header, got)
			}
		}
		f.received(id)
	})
}

func TestUserAsANumber(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t)
		const user = "9007199254740993" // a float64 would round it
		id := f.session(user)
		f.want(f.call("POST", "publish", message("/a", `1,"user":`+user)), 200, `{}`)
		f.received(id, message("/a", "1"))
	})
}

func TestBodyWithAByteOrderMark(t *testing.T) {
	t.Parallel()
	if all, isList, f := parsePublish([]byte("\ufeff" + list(message("/a", "1")))); f != nil || !isList || len(all) != 1 {
		t.Errorf("%v, %v, %v", all, isList, f)
	}
}

func TestBadJSONIsRefusedWithItsPlace(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t)
		for body, place := range map[string]string{`{'channel':1}`: "at byte 2,", `{"data":1,}`: "at byte 11,", "\"caf\xe9\"": "byte 5 is in another encoding"} {
			if got := f.call("POST", "publish", body); got.status != 400 || !strings.Contains(got.body, place) {
				t.Errorf("%q: %v", body, got)
			}
		}
	})
}

func TestPublishNamesTheSender(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t)
		other := f.session("", "/a")
		asking := f.bayeux(`{"channel":"/meta/handshake","ext":{"halley.session":{}}}`)[0].ClientID
		f.poll(asking)
		f.bayeux(`{"channel":"/meta/subscribe","clientId":"` + asking + `","subscription":"/a"}`)
		f.want(f.call("POST", "publish", message("/a", `1,"sender":"ann"`)), 200, `{}`)
		f.want(f.call("POST", "publish", message("/a", `1,"sender":"`+strings.Repeat("x", 1025)+`"`)), 400, `{"error":"bad_request"}`)
		f.received(asking, message("/a", `1,"ext":{"halley.user":"ann"}`))
		f.received(other, message("/a", "1"))

		// Only the third request repeats an earlier one.
		for _, sender := range []string{`"ann"`, "42", `"ann"`} {
			f.call("POST", "publish", list(message("/kept/a", `1,"sender":`+sender), message("/kept/a", "2")), "Idempotency-Key: k")
		}
		var got []string
		for _, r := range f.kept.Records() {
			got = append(got, r.User+string(r.Message))
		}
		if want := []string{"ann" + message("/kept/a", "1"), message("/kept/a", "2"), "42" + message("/kept/a", "1")}; !slices.Equal(got, want) {
			t.Errorf("the store has %q, want %q", got, want)
		}
	})
}
