//go:build e2e && full

package webapp

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const fayeHAProxy = `
defaults
    mode http
    option redispatch 1
    timeout connect 5s
    timeout client 90s
    timeout server 90s

listen faye
    bind %s
    cookie SERVER insert indirect nocache
    server first %s cookie first check
    server second %s cookie second check backup
`

// fayeFleet is two servers of Faye that share a Redis. The second is a backup, so all clients begin at the first.
type fayeFleet struct {
	t         *testing.T
	first     *peer.Plain
	addresses [2]string
	balancer  *cloud.Balancer
	host      *peer.Host
	publisher *wire.Client
	published int
}

func TestFayeKeepsSessionsInAKill(t *testing.T) {
	f := startFayeFleet(t)
	halley, haproxy := f.openClients(f.balancer.Listen), f.openClients(f.startHAProxy())
	f.publishTo(slices.Concat(halley, haproxy))

	killed := time.Now().UnixMilli()
	f.first.Kill()
	for range 10 {
		f.publishTo(halley)
	}
	f.checkSessionsKept(halley, 0)
	for i, c := range halley {
		ours := c.Message(proc.Patience, 0, "/news", "2").At - killed
		theirs := haproxy[i].Message(proc.Patience, 0, "/news", "2").At - killed
		t.Logf("%s is back after %d ms, and behind HAProxy after %d ms", c.Name, ours, theirs)
		if ours >= theirs {
			t.Errorf("%s is not back sooner", c.Name)
		}
	}
}

func TestFayeKeepsSessionsInADrain(t *testing.T) {
	f := startFayeFleet(t)
	clients := f.openClients(f.balancer.Listen)
	f.publishTo(clients)

	drain := startDrain(t, f.balancer, "--wait", f.addresses[0])
	last, sent := f.publishNext(), time.Now()
	proc.Until(t, 2*proc.Patience, "the drain ends", func() error {
		const lostAfter = 5 * time.Second
		lacksLast := func(c *peer.Client) bool { return c.Copies("/news", last) == 0 }
		if slices.ContainsFunc(clients, lacksLast) && time.Since(sent) < lostAfter {
			return fmt.Errorf("message %s is on its way", last)
		}
		if drain.Ended() {
			return nil
		}
		last, sent = f.publishNext(), time.Now()
		return errors.New(drain.Log())
	})
	if status := drain.Wait(proc.Patience); status != 0 {
		t.Fatalf("the drain ended with %d", status)
	}
	t.Logf("%d messages meanwhile: %s", f.published, drain.Log())
	f.first.Freeze() // unlike a kill, this moves nobody who is still there
	f.publishTo(clients)
	f.checkSessionsKept(clients, 1) // the one that the first server was taking out of Redis at the move
}

func startFayeFleet(t *testing.T) *fayeFleet {
	testenv.Need(t, "redis")
	redis := testenv.Addr(t)
	host, port, _ := strings.Cut(redis, ":")
	proc.Start(t, proc.Spec{Name: "redis", Path: "redis-server", Dir: t.TempDir(), Args: []string{"--bind", host, "--port", port, "--save", ""}})
	awaitListener(t, redis)

	f := &fayeFleet{t: t, addresses: [2]string{testenv.Addr(t), testenv.Addr(t)}, host: peer.StartHost(t, "faye-redis", "")}
	f.first = peer.StartFayeWithRedis(t, f.addresses[0], redis, 45)
	f.publisher = wire.New(t, peer.StartFayeWithRedis(t, f.addresses[1], redis, 45).URL)
	f.balancer = cloud.New(t).StaticBalancer("balancer",
		[]string{"http://" + f.addresses[0], "http://" + f.addresses[1] + " backup"}, "--shared-sessions")
	awaitTwoHealthy(t, f.balancer)
	return f
}

func (f *fayeFleet) startHAProxy() (address string) {
	testenv.Need(f.t, "haproxy")
	program, err := testenv.System("haproxy")
	if err != nil {
		f.t.Fatal(err)
	}
	address = testenv.Addr(f.t)
	file := cloud.New(f.t).File("haproxy.cfg", fmt.Sprintf(fayeHAProxy, address, f.addresses[0], f.addresses[1]))
	proc.Start(f.t, proc.Spec{Name: "haproxy", Path: program, Args: []string{"-db", "-f", file}})
	awaitListener(f.t, address)
	return address
}

// openClients subscribes one client of each transport, with Faye's default options.
func (f *fayeFleet) openClients(proxy string) (clients []*peer.Client) {
	for _, transport := range []string{peer.WebSocket, peer.LongPolling} {
		c := f.host.Open(f.t, peer.Options{Project: "faye-redis", URL: "http://" + proxy + cloud.Path, Transport: transport, Defaults: true})
		proc.Until(f.t, proc.Patience, c.Name+" has its transport", func() error {
			if got := c.Transport(); got != transport {
				return fmt.Errorf("it has %q", got)
			}
			return nil
		})
		c.Subscribe("/news")
		c.Subscribed(proc.Patience, 0, "/news")
		clients = append(clients, c)
	}
	return clients
}

// publishTo publishes the next number, and waits until the clients have it. One message at a time, since faye-redis drops
// a message that it fetches for a poll which another has just ended.
func (f *fayeFleet) publishTo(clients []*peer.Client) {
	f.t.Helper()
	data := f.publishNext()
	for _, c := range clients {
		c.Message(proc.Patience, 0, "/news", data)
	}
}

func (f *fayeFleet) publishNext() string {
	f.t.Helper()
	f.published++
	data := strconv.Itoa(f.published)
	if reply, err := f.publisher.Publish("/news", data); err != nil || !reply.Successful {
		f.t.Fatalf("publish: %+v, %v", reply, err)
	}
	return data
}

func (f *fayeFleet) checkSessionsKept(clients []*peer.Client, mayMiss int) {
	f.t.Helper()
	for _, c := range clients {
		if missed := f.published - c.Times("message"); c.Times("handshake") != 1 || missed < 0 || missed > mayMiss {
			f.t.Errorf("%s has had %d handshakes, and %d of %d messages", c.Name, c.Times("handshake"), c.Times("message"), f.published)
		}
	}
}

func awaitListener(t *testing.T, address string) {
	t.Helper()
	proc.Until(t, proc.Patience, address+" listens", func() error {
		c, err := net.Dial("tcp", address)
		if err == nil {
			c.Close()
		}
		return err
	})
}
