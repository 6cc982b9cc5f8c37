//go:build e2e && full

package released

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
)

const chatChannel = "/chat"

// During a rolling upgrade or a rollback, comets and balancers of two versions are one cluster.
func TestMixedCluster(t *testing.T) {
	t.Parallel()
	old := lastRelease().programs(t)
	t.Run("upgrade", func(t *testing.T) { testMixedCluster(t, old, current(t)) })
	t.Run("rollback", func(t *testing.T) { testMixedCluster(t, current(t), old) })
}

// testMixedCluster starts a comet and a balancer of each version, in the given order. Each balancer carries a session
// on each comet, and all these sessions must get each other's messages.
func testMixedCluster(t *testing.T, versions ...programs) {
	c := cloud.New(t)
	var comets, balancers []*server
	for _, p := range versions {
		comets = append(comets, launch(t, c, p, "comet", "serve", append(gossip(t, c, "comet-"+p.version), patientSessions...)...))
		balancers = append(balancers, launch(t, c, p, "balancer", "serve", append(gossip(t, c, "balancer-"+p.version), patientChecks...)...))
	}
	// Subscribers do not publish, because the response to a publish may carry messages, and overtake that to a poll.
	clients, publishers := map[string]*wire.Client{}, map[string]*wire.Client{}
	for _, balancer := range balancers {
		balancer.awaitHealthy(t, len(comets))
		wire.New(t, balancer.url()).MustHandshake()
		socket := wire.MustOpen(t, balancer.url(), "")
		socket.MustHandshake()
		socket.Close()
		for _, comet := range comets {
			name := comet.Name + " behind " + balancer.Name
			clients[name] = subscribe(t, comet, balancer, chatChannel)
			publishers[name] = subscribe(t, comet, balancer, "/quiet")
		}
	}
	awaitLinks(t, clients)

	want := []string{"1", "2", "3", "4", "5"}
	for sender, client := range publishers {
		for _, n := range want {
			client.MustPublish(chatChannel, strconv.Quote(sender+": "+n))
		}
	}
	for receiver, client := range clients {
		for sender := range clients {
			proc.Until(t, proc.Patience, "messages from "+sender+" reach "+receiver, func() error {
				if got := receivedWithPrefix(client, sender+": "); !slices.Equal(got, want) {
					return fmt.Errorf("got %q, want %q; the client's errors: %q", got, want, client.Failures())
				}
				return nil
			})
		}
	}
}

// subscribe opens a session on a comet, and then uses it through front, which has to find the comet by the clientId.
func subscribe(t *testing.T, comet, front *server, channel string) *wire.Client {
	t.Helper()
	client := wire.New(t, comet.url())
	client.MustHandshake()
	client.URL = front.url()
	client.MustSubscribe(channel)
	client.Listen()
	return client
}

// awaitLinks publishes probes until each client has had one from each other. Before that, messages may be lost.
func awaitLinks(t *testing.T, clients map[string]*wire.Client) {
	t.Helper()
	for sender, publisher := range clients {
		probe := "probe from " + sender
		proc.Until(t, proc.Patience, "the comets are linked", func() error {
			publisher.MustPublish(chatChannel, strconv.Quote(probe))
			for receiver, client := range clients {
				if len(receivedWithPrefix(client, probe)) == 0 {
					return fmt.Errorf("%s got no %s; its errors: %q", receiver, probe, client.Failures())
				}
			}
			return nil
		})
	}
}

// receivedWithPrefix returns the rest of each text with this prefix that the client has received, in order.
func receivedWithPrefix(client *wire.Client, prefix string) []string {
	var texts []string
	for _, m := range client.Received() {
		if rest, ok := strings.CutPrefix(strings.Trim(string(m.Data), `"`), prefix); ok {
			texts = append(texts, rest)
		}
	}
	return texts
}
