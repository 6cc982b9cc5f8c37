//go:build e2e && full

package combinations

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/delivery"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const (
	channel = "/news"
	// pause is the time between two messages of a server. A drain moves a client that acknowledges messages only when it
	// has caught up, which it must be able to do on a busy machine too.
	pause = time.Second
	// hold is how long a server holds a connect. A shorter time would save nothing, because messages end the polls.
	// It could cost sessions, because Faye's client gives up a connect whose reply is late by a fifth of this time.
	hold = 30 * time.Second
)

// server keeps its name, its address and the numbers of its messages when it is started again.
type server struct {
	name, listen string
	process      atomic.Pointer[proc.Process]
	// comet is nil for other kinds of server.
	comet *cloud.Comet
	// publisher is the same for all comets, because they share their messages.
	publisher *delivery.Publisher
}

// id is the name by which the balancer knows the server.
func (one *server) id() string {
	if one.comet != nil {
		return one.name
	}
	return "http://" + one.listen
}

func (s *site) startServers() {
	for _, name := range []string{"first", "second", "third"} {
		one := &server{name: name, listen: testenv.Addr(s.t)}
		s.start(one)
		s.servers = append(s.servers, one)
	}
	if s.server == comets {
		// No event kills or drains the third comet.
		shared := delivery.Start(s.t, delivery.Config{Name: comets, Pause: pause, Publish: s.throughAPI(s.servers[2])})
		for _, one := range s.servers {
			one.publisher = shared
		}
		return
	}
	for _, one := range s.servers {
		one.publisher = delivery.Start(s.t, delivery.Config{Name: one.name, Pause: pause, Publish: one.publish, OnFailure: delivery.GoOn})
	}
}

// start runs a server's process, and returns when that listens.
func (s *site) start(one *server) {
	switch s.server {
	case comets:
		one.comet = s.cloud.Comet(one.name, "--listen", one.listen, "--timeout", hold.String())
		one.process.Store(one.comet.Process)
	case java:
		// Faye's client needs trustClientSession, as docs/reference/routing.md says.
		jvm := peer.StartServer(s.t, peer.JavaServer, one.name, one.listen,
			"--timeout", strconv.FormatInt(hold.Milliseconds(), 10), "--trust", "true", "--ack", "true", "--orders", "true")
		jvm.WarmUp()
		one.process.Store(jvm.Process)
	default:
		one.process.Store(peer.StartNodeApplication(s.t, one.name, s.server, one.listen, hold).Process)
	}
}

// publish has a server other than a comet publish a message.
func (one *server) publish(m delivery.Message) error {
	return one.process.Load().Send(fmt.Sprintf(`{"cmd":"publish","channel":%q,"data":%s}`, channel, m))
}

// throughAPI returns a function that publishes at a comet.
func (s *site) throughAPI(one *server) func(delivery.Message) error {
	backend := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: proc.Patience}
	return func(m delivery.Message) error {
		body := strings.NewReader(fmt.Sprintf(`{"channel":%q,"data":%s}`, channel, m))
		request, err := http.NewRequest(http.MethodPost, "http://"+one.listen+"/halley/v1/publish", body)
		if err != nil {
			return err
		}
		request.Header.Set("Authorization", "Bearer "+s.cloud.APIToken)
		response, err := backend.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return fmt.Errorf("got status %d, want 200", response.StatusCode)
		}
		return nil
	}
}
