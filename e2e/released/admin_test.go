//go:build e2e

package released

import (
	"encoding/json"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
)

// story is a cloud to which happens what may happen to one, and what is seen of it from outside.
type story struct {
	t         *testing.T
	responses *responses
	log       []entry
}

// A cloud lives through a drain, a reload, a crash, a stranger and its end. Meanwhile the admin listeners answer with the
// fields that they had, and the programs log what filters wait for.
func TestAdminAndLogOfACloud(t *testing.T) {
	t.Parallel()
	s := &story{t: t, responses: newResponses(t)}
	s.tell()
	s.spare()
	s.twoBalancers()
	s.store()
	s.responses.check("admin.txt")
	if *update {
		writeLog(t, s.log)
	}
	checkLog(t, s.log)
}

func (s *story) tell() {
	t := s.t
	c := cloud.New(t)
	comets := c.Comets(2)
	a, b := comets[0], comets[1]
	s.logs("comet", a.Process, "listening", "comet has joined")
	settings := c.File("balancer.yaml", "watch-config: false\n")
	front := c.Balancer("front", "--config", settings, "--access-log", "stdout")
	front.Covers(a, b)
	s.logs("balancer", front.Process, "listening", "node joined", "comet found", "comet healthy")

	client := wire.New(t, a.URL())
	client.MustHandshake()
	client.MustSubscribe("/a")
	for _, route := range []string{"sessions", "channels", "log-level"} {
		s.asks("comet", a.Admin, "GET", route)
	}
	s.asks("balancer", front.Admin, "GET", "comets", `"links"`, `"version"`)
	s.asks("balancer", front.Admin, "GET", "log-level")
	s.asks("balancer", front.Admin, "GET", "absent-drains")
	for _, route := range []string{"healthz", "readyz", "metrics", "debug/pprof/"} {
		s.asks("comet", a.Admin, "GET", route)
		s.asks("balancer", front.Admin, "GET", route)
	}
	s.asks("comet", a.Listen, "GET", "cometd/readyz")
	s.asks("balancer", front.Listen, "GET", "cometd/readyz")
	for program, admin := range map[string]string{"comet": a.Admin, "balancer": front.Admin} {
		s.asks(program, admin, "OPTIONS", "")
		s.responses.record(program, request{method: "PUT", addr: admin, path: "/log-level", body: `{"level":"info"}`})
	}
	s.asks("balancer", front.Admin, "GET", "")

	tunnel := wire.MustOpen(t, front.URL(), "")
	tunnel.MustHandshake()
	tunnel.Close()
	lost := wire.New(t, front.URL())
	lost.ClientID = "unknown"
	lost.Header.Set("Referer", "http://127.0.0.1/")
	if _, err := lost.Connect(t.Context(), 0); err != nil {
		t.Fatal(err)
	}

	s.asks("balancer", front.Admin, "POST", "comets/"+a.Name+"/drain")
	s.logs("balancer", front.Process, "comet draining", "draining", "drained")
	s.asks("balancer", front.Admin, "GET", "comets", "deadline")
	s.asks("balancer", front.Admin, "POST", "comets/"+a.Name+"/undrain")
	s.logs("balancer", front.Process, "draining ended")

	c.File("balancer.yaml", "watch-config: false\nfall: 3\n")
	front.Signal(syscall.SIGHUP)
	s.logs("balancer", front.Process, "settings were read again")
	c.File("balancer.yaml", "watch-config: false\nfall: 3\ndemo-page: true\n")
	front.Signal(syscall.SIGHUP)
	s.asks("balancer", front.Admin, "GET", "overview", "needRestart")
	c.File("balancer.yaml", "fall: many\n")
	front.Signal(syscall.SIGHUP)
	s.logs("balancer", front.Process, "the settings have mistakes: those of before stay in force")

	c.Secret = "another"
	c.StartingComet("stranger")
	s.logs("comet", a.Process, "a comet's handshake is refused")

	b.Kill()
	s.logs("balancer", front.Process, "comet down", "node failed")
	s.asks("balancer", front.Admin, "GET", "comets", "checkError")
	wire.New(t, a.URL()).MustHandshake() // Only a comet with sessions drains, and the first has expired by now.
	a.Stop(proc.Patience)
	s.logs("balancer", front.Process, "node left", "comet gone")
	s.logs("comet", a.Process, "leaving", "draining", "drained")
	front.Stop(proc.Patience)
	s.logs("balancer", front.Process, "leaving")
	for line := range strings.Lines(front.Log()) {
		var request map[string]any
		if json.Unmarshal([]byte(line), &request) == nil && request["msg"] == nil {
			s.responses.addFields("balancer --access-log", "", request)
		}
	}
}

// spare has both comets of a balancer stand still, which is more than it may give up.
func (s *story) spare() {
	c := cloud.New(s.t)
	a, b := c.Comet("a"), c.Comet("b")
	front := c.Balancer("front", "--check-interval", "100ms", "--check-timeout", "500ms")
	front.Takes(a.Name)
	front.Takes(b.Name)
	a.Freeze()
	b.Freeze()
	s.logs("balancer", front.Process, "comet spared: too many fail at once")
}

// twoBalancers covers the routes that report on other balancers, on a rebalancing and on the recent past.
func (s *story) twoBalancers() {
	c := cloud.New(s.t)
	a, b := c.Comet("a"), c.Comet("b")
	front := c.Balancer("front")
	c.Balancer("other")
	front.Takes(a.Name)
	front.Takes(b.Name)
	s.asks("balancer", front.Admin, "GET", "balancers", `"other"`)
	s.asks("balancer", front.Admin, "POST", "rebalance", "began")
	s.asks("balancer", front.Admin, "GET", "rebalancing", "ended")
	s.asks("balancer", front.Admin, "GET", "overview", `"links"`, `"why"`)
}

// store covers the routes of a store node, and what a comet reports about its store.
func (s *story) store() {
	c := cloud.New(s.t)
	node := launch(s.t, c, current(s.t), "comet", "store", "--store-dir", s.t.TempDir())
	flags := []string{"--store", "nats://" + node.listen, "--durable-channels", durableChannels}
	a := c.Comet("a", flags...)
	c.Comet("b", flags...)
	const peerHasLog = `"}]` // The log is the last field of a peer, once that has reached the store.
	s.asks("comet", a.Admin, "GET", "store", `"url"`, `"agreed":true`, `"log"`, `"start"`, peerHasLog)
	for _, route := range []string{"healthz", "readyz", "metrics", "log-level", "debug/pprof/"} {
		s.asks("comet store", node.admin, "GET", route)
	}
}

// logs waits until a program has said each of the messages, and keeps how it did.
func (s *story) logs(by string, p *proc.Process, messages ...string) {
	s.t.Helper()
	for _, message := range messages {
		await(s.t, by+" logs "+message, func() bool {
			for line := range strings.Lines(p.Log()) {
				var fields map[string]any
				if json.Unmarshal([]byte(line), &fields) != nil || fields["msg"] != message {
					continue
				}
				e := entry{by: by, level: fmt.Sprint(fields["level"]), message: message}
				for name := range fields {
					if name != "level" && name != "msg" {
						e.fields = append(e.fields, name)
					}
				}
				s.log = append(s.log, e)
				return true
			}
			return false
		})
	}
}

// asks records the response of an admin route. It repeats the request until the response contains the given texts.
func (s *story) asks(program, admin, method, route string, texts ...string) {
	s.t.Helper()
	s.responses.record(program, request{method: method, addr: admin, path: "/" + route}, texts...)
}
