package comet

import (
	"fmt"
	"net"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestClientAddr(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		usual := start(t, nil)
		wary := start(t, func(c *Config) { c.TrustedProxies = []string{"10.0.0.0/8"} })
		for _, c := range []struct {
			f               *fixture
			forwarded, want string
		}{
			{usual, "", "127.0.0.1"},
			{usual, "203.0.113.7", "203.0.113.7"},
			{usual, "2001:db8::7", "2001:db8::7"},
			{usual, "192.168.1.9", "192.168.1.9"},
			{usual, "198.51.100.1, 203.0.113.7, 10.0.0.2", "203.0.113.7"}, // the client wrote the first
			{usual, "<script>", "127.0.0.1"},
			{wary, "203.0.113.7", "127.0.0.1"},
		} {
			const handshake = `[{"channel":"/meta/handshake"}]`
			var headers []string
			if c.forwarded != "" {
				headers = []string{"X-Forwarded-For: " + c.forwarded}
			}
			socket := c.f.ws(headers...)
			socket.say(handshake)
			for _, reply := range []string{socket.hear(), c.f.request("POST", "/cometd", handshake, headers...).body} {
				s := c.f.Session(clientID(t, reply))
				if got := s.ClientAddr().String(); got != c.want {
					t.Errorf("%s, forwarded for %q: %s, want %s", s.Transport(), c.forwarded, got, c.want)
				}
				if remote, ok := s.RemoteAddr().(*net.TCPAddr); !ok || !remote.IP.IsLoopback() {
					t.Errorf("%s: the remote address is %#v", s.Transport(), s.RemoteAddr())
				}
			}
		}

		cfg := testConfig()
		cfg.TrustedProxies = []string{"balancer"}
		mustHold(t, fmt.Sprint(cfg.Validate()), "trusted-proxies", `"balancer"`)
	})
}

func TestDirectMessageIsSharedUnlessAnExtensionChangesIt(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, func(*Config) {})
		d, err := NewDirectMessage("/a", 1)
		if err != nil {
			t.Fatal(err)
		}
		var got []*outgoing
		for i := range 3 {
			s := f.session(f.unconnected())
			if i == 0 {
				s.asPublic().AddExtension(Extension{Outgoing: func(_ *Session, m *Message) bool { m.Set("data", "2"); return true }})
			}
			if err := d.DeliverTo(s.asPublic()); err != nil {
				t.Fatal(err)
			}
			got = append(got, s.takeMessages()...)
		}
		mustBe(t, string(joinMessages(got[:2]).json), `{"channel":"/a","data":2},{"channel":"/a","data":1}`)
		if got[1] != got[2] {
			t.Error("encoded twice")
		}
	})
}

func TestTrailingSlashPassesNoCheck(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, func(*Config) {})
		mustHold(t, f.post(f.connected(), `[{"channel":"/service/","clientId":"%"}]`), "data_missing")
		if _, err := NewDirectMessage("/a/*/", 1); err == nil {
			t.Error("a pattern was taken for a channel")
		}
	})
}
