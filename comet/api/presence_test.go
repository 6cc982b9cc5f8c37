package api

import (
	"fmt"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestPresence(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t)
		f.want(f.call("GET", "presence?channel=/rooms/1", ""), 200, `{"count":0,"more":false,"users":[]}`)
		for _, user := range []string{"bob", odd, "cy", "bob", ""} {
			f.session(user, "/rooms/1")
		}
		f.want(f.call("GET", "presence?channel=/rooms/1/", ""), 200, `{"count":3,"more":false,"users":[`+quote(odd)+`,"bob","cy"]}`)
		f.want(f.call("GET", "presence?channel=/rooms/1&after=b&limit=1", ""), 200, `{"count":3,"more":true,"users":["bob"]}`)
		f.want(f.call("GET", "presence?channel=/rooms/1&after=bob&limit=1", ""), 200, `{"count":3,"more":false,"users":["cy"]}`)
		f.want(f.call("GET", "presence?channel=/rooms/1&after=cy", ""), 200, `{"count":3,"more":false,"users":[]}`)

		var names []string
		for i := range 1001 {
			local := f.server.NewLocalSession()
			names = append(names, fmt.Sprintf(`"%04d"`, i))
			f.must(local.Handshake(""))
			f.must(f.users.Associate(fmt.Sprintf("%04d", i), local.Session()))
			f.must(local.Subscribe("/rooms/2", nil))
		}
		f.want(f.call("GET", "presence?channel=/rooms/2", ""), 200, `{"count":1001,"more":true,"users":`+list(names[:1000]...)+`}`)

		for query, code := range map[string]string{
			"": "bad_channel", "channel=rooms": "bad_channel", "channel=/rooms/*": "no_presence", "channel=/lobby": "no_presence",
			"channel=/rooms/1&limit=0": "bad_request", "channel=/rooms/1&limit=1001": "bad_request", "channel=/rooms/1&user=a": "bad_request",
		} {
			f.want(f.call("GET", "presence?"+query, ""), 400, `{"error":"`+code+`"}`)
		}
		f.want(f.call("POST", "presence?channel=/rooms/1", ""), 405, `{"error":"method_not_allowed"}`)
		f.want(f.call("POST", "publish", message("/presence/rooms/1", "1")), 400, `{"error":"bad_channel"}`)
		f.want(f.call("POST", "publish", `{"channel":"/presence/rooms/1/","data":1,"user":"bob"}`), 400, `{"error":"bad_channel"}`)
		f.presence = nil
		f.want(f.call("GET", "presence?channel=/rooms/1", ""), 400, `{"error":"no_presence"}`)
	})
}
