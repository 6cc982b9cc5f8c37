//go:build e2e && full

package released

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/delivery"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const ordersChannel = "/durable/orders"

// A cluster of the last release has tokens and a store, but neither a secret nor rules. It follows the changelog's upgrade
// steps while a backend publishes. Its users keep their sessions and get every message, and the history is whole.
func TestUpgradeStepsLoseNothing(t *testing.T) {
	proc.NeedMachine(t)
	const secret = "the new secret of this cluster"
	old, key := lastRelease().programs(t), strings.Repeat("k", 32)
	c := newUpgradingCluster(t, key)
	c.restart("store", old, "")
	c.restartComets(old, "")
	front := launchWithEnv(t, nil, old, "balancer", "serve", append(gossip(t, c.cloud, "front"), patientChecks...)...)
	front.awaitHealthy(t, len(cometsToUpgrade))
	c.front = front

	var users []*wire.Client
	for _, name := range cometsToUpgrade {
		user := logIn(t, c.running[name], signToken(key, "user of "+name))
		user.URL = front.url()
		user.MustSubscribe(ordersChannel)
		user.Listen()
		users = append(users, user)
	}
	backend := delivery.Start(t, delivery.Config{Name: "backend", Pause: 100 * time.Millisecond, Publish: c.publishUntilStored})

	rules := []string{"--rules-file", testenv.OpenRules(t)}
	c.restart("store", old, secret+",loopback")
	c.restartComets(old, secret+",loopback", rules...)
	c.restartComets(current(t), secret, rules...)
	c.restart("store", current(t), secret)
	backend.Stop()

	var want []string
	for _, n := range backend.Series().Confirmed {
		want = append(want, fmt.Sprint(n))
	}
	for i, user := range users {
		proc.Until(t, proc.Patience, "the user of "+cometsToUpgrade[i]+" has each message once", func() error {
			if got := receivedWithPrefix(user, "order "); !slices.Equal(got, want) {
				return fmt.Errorf("got %v, want 1 to %d; the client's errors: %q", got, len(want), user.Failures())
			}
			return nil
		})
	}
	if got := c.history(); !slices.Equal(got, want) {
		t.Errorf("got the history %v, want 1 to %d", got, len(want))
	}
}

var cometsToUpgrade = []string{"first", "second"}

// upgradingCluster is a store and its comets on loopback, which keep their addresses when they restart.
type upgradingCluster struct {
	t       *testing.T
	cloud   *cloud.Cloud
	flags   map[string][]string
	running map[string]*server
	front   *server
}

func newUpgradingCluster(t *testing.T, key string) *upgradingCluster {
	c := &upgradingCluster{t: t, cloud: cloud.New(t), running: map[string]*server{}}
	c.flags = map[string][]string{"store": {"store", "--store-dir", t.TempDir()}}
	c.running["store"] = &server{listen: testenv.Addr(t), admin: testenv.Addr(t)}
	for range cometsToUpgrade {
		c.cloud.Seeds = append(c.cloud.Seeds, testenv.Addr(t))
	}
	for i, name := range cometsToUpgrade {
		c.running[name] = &server{listen: testenv.Addr(t), admin: testenv.Addr(t)}
		c.flags[name] = slices.Concat(
			[]string{"serve", "--name", name, "--gossip", c.cloud.Seeds[i], "--join", strings.Join(c.cloud.Seeds, ",")},
			[]string{"--jwt-secret-file", c.cloud.File("key", key)}, storeFlags("--store", "nats://"+c.running["store"].listen), patientSessions)
	}
	return c
}

// restartComets restarts each comet, and waits after each until the cluster is whole again.
func (c *upgradingCluster) restartComets(p programs, secret string, cometFlags ...string) {
	c.t.Helper()
	for _, name := range cometsToUpgrade {
		c.restart(name, p, secret, cometFlags...)
		if c.front != nil {
			c.front.awaitHealthy(c.t, len(cometsToUpgrade))
		}
	}
}

func (c *upgradingCluster) restart(name string, p programs, secret string, flags ...string) {
	c.t.Helper()
	s := c.running[name]
	if s.Process != nil {
		s.stop(c.t)
	}
	s.Process = proc.Start(c.t, proc.Spec{
		Name: p.version + " " + name, Path: p.path("comet"), Env: []string{"HALLEY_OORT_SECRET=" + secret, "HALLEY_API_TOKEN=" + apiToken},
		Args: slices.Concat(c.flags[name], []string{"--listen", s.listen, "--admin", s.admin}, flags),
	})
	s.awaitReady(c.t)
	if c.front != nil {
		// A message that is stored now shows that the store is back in use, and spreads the traffic over all steps.
		before := len(c.history())
		proc.Until(c.t, proc.Patience, "a message is stored after the restart of "+name, func() error {
			if len(c.history()) == before {
				return fmt.Errorf("the history still has %d messages", before)
			}
			return nil
		})
	}
}

// publishUntilStored repeats a publish with the same idempotency key, as a backend does while the store restarts.
func (c *upgradingCluster) publishUntilStored(m delivery.Message) error {
	r := c.front.apiRequest(http.MethodPost, "publish", fmt.Sprintf(`{"channel":%q,"data":"order %d"}`, ordersChannel, m.N))
	r.idempotencyKey = fmt.Sprint("order-", m.N)
	for deadline := time.Now().Add(proc.Patience); ; time.Sleep(100 * time.Millisecond) {
		_, err := r.send(c.t)
		if isOver := time.Now().After(deadline) || c.t.Context().Err() != nil; err == nil || isOver {
			return err
		}
	}
}

// history returns the numbers of the stored orders.
func (c *upgradingCluster) history() (numbers []string) {
	c.t.Helper()
	var response []byte
	proc.Until(c.t, proc.Patience, "the history can be read", func() (err error) {
		response, err = c.front.apiRequest(http.MethodGet, "history?limit=1000&channel="+ordersChannel, "").send(c.t)
		return err
	})
	var history struct{ Messages []storedMessage }
	must(c.t, json.Unmarshal(response, &history))
	for _, m := range history.Messages {
		numbers = append(numbers, strings.TrimPrefix(m.Data, "order "))
	}
	return numbers
}
