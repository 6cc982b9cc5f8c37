package node_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/cluster/oort"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/access"
	"github.com/halleycomet/halley/comet/api"
	"github.com/halleycomet/halley/comet/backend"
	"github.com/halleycomet/halley/comet/node"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const (
	patience = time.Minute
	key      = "MDEyMzQ1Njc4OWFiY2RlZg=="
	local    = "http://127.0.0.1:8081/cometd"
	remote   = "http://192.0.2.1:8081/cometd"
)

// unbound is a listener that only has an address, for nodes that never run.
type unbound struct {
	net.Listener
	ip string
}

func (u unbound) Addr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(u.ip), Port: 8081} }

func TestNewNamesMistakes(t *testing.T) {
	t.Parallel()
	loopback, all := unbound{ip: "127.0.0.1"}, unbound{ip: "0.0.0.0"}
	static := oort.DefaultConfig()
	static.Static = []string{remote}
	for name, c := range map[string]struct {
		cfg  node.Config
		want []string // none: it is accepted
	}{
		"alone on a listener":      {cfg: node.Config{Listener: unbound{ip: "192.0.2.1"}}},
		"alone and mounted":        {cfg: node.Config{URL: remote}},
		"a cloud on loopback":      {cfg: node.Config{Listener: loopback, Gossip: "127.0.0.1:0", Secret: "s"}},
		"gossip on all interfaces": {cfg: node.Config{URL: "http://[2001:db8::1]:8081/cometd", Gossip: ":7946", Secret: "s", ClusterKey: key}},

		"mounted without a URL":        {node.Config{}, []string{"URL: missing: a node without a Listener"}},
		"all interfaces without a URL": {node.Config{Listener: all}, []string{"URL: missing", "0.0.0.0:8081"}},
		"a URL without a path":         {node.Config{URL: "http://127.0.0.1:8081"}, []string{"URL: is not a URL like"}},
		"an address for a URL":         {node.Config{URL: "127.0.0.1:8081/cometd"}, []string{"URL: is not a URL like"}},
		"an open URL":                  {node.Config{URL: remote, Gossip: "127.0.0.1:0"}, []string{"ClusterKey: missing", "Secret: missing", remote}},
		"an open listener":             {node.Config{Listener: all, URL: local, Gossip: "127.0.0.1:0"}, []string{"ClusterKey: missing", "Secret: missing"}},
		"open gossip":                  {node.Config{Listener: loopback, Gossip: ":7946", Secret: "s"}, []string{"ClusterKey: missing", ":7946"}},
		"a static link elsewhere":      {node.Config{Listener: loopback, Links: &static}, []string{"Secret: missing"}},
		"mounted without a secret":     {node.Config{URL: local, Gossip: "127.0.0.1:0"}, []string{"Secret: missing"}},
		"a short key":                  {node.Config{URL: local, ClusterKey: "YWJj"}, []string{"ClusterKey: key 1 has 3 bytes"}},
		"several at once":              {node.Config{URL: local, Join: []string{"a:1"}, DrainTimeout: 25}, []string{"Join: has no effect", "DrainTimeout: 25ns"}},
		"mounted with a certificate":   {node.Config{URL: local, CertFiles: []string{"c"}}, []string{"CertFiles: has no effect"}},
		"http with a certificate":      {node.Config{Listener: loopback, URL: local, CertFiles: []string{"c"}}, []string{"URL: must be an https URL"}},
		"an issuer without keys":       {node.Config{URL: local, Access: &access.Config{Issuer: "me"}}, []string{"jwt-issuer: has no effect"}},
	} {
		_, err := node.New(c.cfg)
		if (err == nil) != (c.want == nil) {
			t.Errorf("%s: %v", name, err)
			continue
		}
		for _, text := range c.want {
			if !strings.Contains(err.Error(), text) {
				t.Errorf("%s: no word of %q: %v", name, text, err)
			}
		}
	}
}

func TestNewLeavesTheConfigurationsOfPartsAlone(t *testing.T) {
	t.Parallel()
	server, links := comet.DefaultConfig(), oort.DefaultConfig()
	if _, err := node.New(node.Config{URL: local, Secret: "s", Server: &server, Links: &links}); err != nil {
		t.Fatal(err)
	}
	if server.Name != "" || links.URL != "" {
		t.Errorf("a second node would be %q at %q", server.Name, links.URL)
	}
}

// newMember returns a node of a cloud on loopback.
func newMember(t *testing.T, join ...string) *node.Node {
	t.Helper()
	links := oort.DefaultConfig()
	links.Dial = testenv.Dialer(t)
	n, err := node.New(node.Config{Listener: testenv.Listen(t), Links: &links, Gossip: "127.0.0.1:0", Join: join, Secret: "s"})
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// start runs the node until stop is called, which returns Run's error.
func start(t *testing.T, n *node.Node) (stop func() error) {
	t.Helper()
	ctx, cancel := context.WithCancel(testenv.Context(t))
	var err error
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		err = n.Run(ctx)
	}()
	stop = func() error {
		cancel()
		testenv.Receive(t, patience, "Run returns", ended)
		return err
	}
	t.Cleanup(func() { stop() })
	testenv.Until(t, patience, "it is ready", func() bool { return n.Ready() == nil })
	return stop
}

// seen returns what the gossip of n knows of other.
func seen(n, other *node.Node) cluster.Node {
	for _, member := range n.Cluster().View().Nodes {
		if member.Tag == string(other.Server().Tag()) {
			return member
		}
	}
	return cluster.Node{}
}

func TestTasksOutlastTheCloud(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newMember(t)
		if a.Ready() == nil {
			t.Error("it is ready before it knows the others")
		}
		start(t, a)
		b := newMember(t, a.Cluster().Addr())
		errLast := errors.New("the last word")
		b.AddTask("own", func(ctx context.Context) error {
			gossip := b.Cluster().Watch(context.WithoutCancel(ctx))
			<-ctx.Done()
			for { // only what was sent before is left
				select {
				case _, open := <-gossip:
					if !open {
						return errLast
					}
				default:
					return errors.New("the gossip still runs")
				}
			}
		})
		stop := start(t, b)
		testenv.Until(t, patience, "they are linked", func() bool {
			peers := a.Cloud().Peers()
			return len(peers) == 1 && peers[0].State == oort.Joined && seen(a, b).State == cluster.Up
		})
		if got := seen(a, b); got.URL != b.URL() || got.URL != "http://"+got.Name+"/cometd" {
			t.Errorf("it is known as %q at %q", got.Name, got.URL)
		}
		if err := stop(); !errors.Is(err, errLast) {
			t.Errorf("Run returned %v", err)
		}
		if b.Ready() == nil || b.Run(t.Context()) == nil {
			t.Error("it is ready after its end, or runs again")
		}
	})
}

func TestMountedNodeServesThePathOfItsURL(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		n, err := node.New(node.Config{URL: "http://127.0.0.1:8081/app/push", Gossip: "127.0.0.1:0", Secret: "s"})
		if err != nil {
			t.Fatal(err)
		}
		start(t, n)
		const handshake = `[{"channel":"/meta/handshake","version":"1.0","supportedConnectionTypes":["long-polling"]}]`
		request, answer := httptest.NewRequest(http.MethodPost, n.URL(), strings.NewReader(handshake)), httptest.NewRecorder()
		request.Header.Set("Content-Type", "application/json")
		n.Server().ServeHTTP(answer, request)
		if !strings.Contains(answer.Body.String(), `"successful":true`) {
			t.Fatalf("%d %s", answer.Code, answer.Body)
		}
		testenv.Until(t, patience, "the session is reported as load", func() bool { return seen(n, n).Load == 1 })
	})
}

func TestFailedTaskEndsTheNode(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		n := newMember(t)
		n.AddTask("done", func(context.Context) error { return nil })
		n.AddTask("own", func(context.Context) error { return errors.New("broken") })
		ended := make(chan error, 1)
		go func() { ended <- n.Run(testenv.Context(t)) }()
		if err := testenv.Receive(t, patience, "Run returns", ended); err == nil || err.Error() != "own: broken" {
			t.Errorf("Run returned %v", err)
		}
	})
}

func TestMountedNodeHasTheAPIOnlyWithAToken(t *testing.T) {
	t.Parallel()
	token := strings.Repeat("t", 32)
	for configured, want := range map[string]int{"": http.StatusNotFound, token: http.StatusOK} {
		n, err := node.New(node.Config{URL: local, APIToken: configured})
		if err != nil {
			t.Fatal(err)
		}
		mux := http.NewServeMux()
		mux.Handle(api.Prefix, n.Server())
		request, answer := httptest.NewRequest(http.MethodGet, api.Prefix+"users/a%2Fb", nil), httptest.NewRecorder()
		request.Header.Set("Authorization", "Bearer "+token)
		mux.ServeHTTP(answer, request)
		if answer.Code != want || (n.API() == nil) != (configured == "") {
			t.Errorf("with the token %q: %d %s", configured, answer.Code, answer.Body)
		}
	}
	if _, err := node.New(node.Config{URL: local, APIToken: "short"}); err == nil {
		t.Error("a short token is accepted")
	}
}

func withRooms(c *node.Config) { c.PresenceChannels = []string{"/rooms/*"} }

func TestTheBackendSaysWhoMayWatch(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplication(t, withRooms)
		ann := a.login(hello)
		a.post(ann.subscribe("/rooms/1"), succeeded)
		a.wasAsked(`subscribe {"user":"ann","channel":"/rooms/1"}`)
		for _, answer := range []int{403, 500, 200} {
			for _, handshake := range []string{hello, fayeHello} {
				a.answers(200, isAnn, 0)
				watcher := a.login(handshake)
				a.answers(answer, isAnn, 0)
				got := a.post(watcher.subscribe("/presence/rooms/1"))
				a.wasAsked(`subscribe {"user":"ann","channel":"/rooms/1"}`)
				a.answers(200, isAnn, 0)
				got += a.post(watcher.connect())
				if answer == 500 {
					a.wasAsked(`subscribe {"user":"ann","channel":"/rooms/1"}`)
				}
				if strings.Contains(got, `"users":`) != (answer == 200) || strings.Contains(got, `"reconnect":"handshake"`) != (answer == 500) {
					a.t.Errorf("%s, after the status %d: %s", handshake, answer, got)
				}
			}
		}
	})
}

func TestPresenceTakesUsersFromTokens(t *testing.T) {
	key, secret := filepath.Join(t.TempDir(), "key"), []byte(strings.Repeat("k", 32))
	if err := os.WriteFile(key, secret, 0o600); err != nil {
		t.Fatal(err)
	}
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplication(t, func(c *node.Config) {
			withRooms(c)
			c.Backend, c.Access.RulesFile, c.Access.SecretFile = backend.Config{}, testenv.OpenRules(t), key
		})
		token, _ := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{"sub": "ann", "exp": time.Now().Add(time.Hour).Unix()}).SignedString(secret)
		a.post(fmt.Sprintf(`{"channel":"/meta/handshake","ext":{"token":%q}}`, token), succeeded)
		if n := len(a.node.Seti().Sessions("ann")); n != 1 {
			a.t.Errorf("ann has %d sessions", n)
		}
	})
}
