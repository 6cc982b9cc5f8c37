package seti_test

import (
	"context"
	"fmt"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/cluster/oort"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/node"
	"github.com/halleycomet/halley/internal/test/memnet"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// world is comets on a network in memory, in real time.
type world struct {
	b       *testing.B
	network *memnet.Network
	urls    []string
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func newWorld(b *testing.B) *world {
	w := &world{b: b, network: memnet.New(100 * time.Microsecond)}
	w.ctx, w.cancel = context.WithCancel(b.Context())
	return w
}

func (w *world) end() {
	w.cancel()
	w.running.Wait()
}

func (w *world) addComet(name string) *node.Node {
	host, links := w.network.Host(name), oort.DefaultConfig()
	links.Dial, links.Static = host.DialContext, w.urls
	ln, err := host.Listen(":80")
	must(w.b, err)
	n, err := node.New(node.Config{Listener: ln, Secret: "of this benchmark", Links: &links, DrainTimeout: time.Second})
	must(w.b, err)
	n.Server().SetPolicy(comet.DefaultPolicy{})
	w.urls = append(w.urls, n.URL())
	w.running.Go(func() { n.Run(w.ctx) })
	return n
}

// awaitRemote waits until a comet knows so many users of others. Unlike Users, the metric is cheap.
func (w *world) awaitRemote(n *node.Node, users int) {
	metrics := prometheus.NewRegistry()
	metrics.MustRegister(n.Seti().Collector())
	testenv.Until(w.b, time.Minute, "the users are known", func() bool {
		families, _ := metrics.Gather()
		return families[1].GetMetric()[1].GetGauge().GetValue() >= float64(users)
	})
}

func heap() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}

// userName has 36 characters, like a UUID.
func userName(i int) string { return fmt.Sprintf("%036d", i) }

// BenchmarkJoin measures the time from the start of a comet until it knows all users of another. It also reports what
// a user takes on either, besides the session. The second figure includes the new comet and both links.
func BenchmarkJoin(b *testing.B) {
	for _, users := range []int{10_000, 30_000, 100_000} {
		b.Run(fmt.Sprint(users), func(b *testing.B) {
			for range b.N {
				b.StopTimer()
				w := newWorld(b)
				home := w.addComet("home")
				sessions := make([]*comet.Session, users)
				for i := range sessions {
					sessions[i] = localSession(b, home.Server())
				}
				without := heap()
				for i, session := range sessions {
					must(b, home.Seti().Associate(userName(i), session))
				}
				alone := heap()
				b.StartTimer()
				w.awaitRemote(w.addComet("new"), users)
				b.StopTimer()
				b.ReportMetric((alone-without)/float64(users), "B/local-user")
				b.ReportMetric((heap()-alone)/float64(users), "B/remote-user")
				runtime.KeepAlive(sessions)
				w.end()
			}
		})
	}
}

// BenchmarkKill measures the time from the kill of a comet until its 5,000 clients have sessions on a second one, and
// a third knows that.
func BenchmarkKill(b *testing.B) {
	const clients = 5000
	for _, users := range []int{0, clients} {
		b.Run(fmt.Sprint("users=", users), func(b *testing.B) {
			for range b.N {
				b.StopTimer()
				w := newWorld(b)
				first, second, third := w.addComet("first"), w.addComet("second"), w.addComet("third")
				for _, n := range []*node.Node{first, second} {
					n.Server().AddSessionListener(comet.SessionListener{Added: func(s *comet.Session, m *comet.Message) {
						if users > 0 {
							n.Seti().Associate(m.ExtField("user").Text(), s)
						}
					}})
				}
				var connects atomic.Int64
				for i := range clients {
					w.addClient(userName(i), func() { connects.Add(1) })
				}
				testenv.Until(b, time.Minute, "all are connected", func() bool { return connects.Load() >= clients })
				w.awaitRemote(third, users)
				b.StartTimer()
				w.network.Host("first").Kill()
				testenv.Until(b, time.Minute, "all have moved", func() bool { return second.Server().Sessions() >= clients })
				if users > 0 {
					testenv.Until(b, time.Minute, "that is known", func() bool { return knowsAllAt(third, second.URL(), users) })
				}
				b.StopTimer()
				w.end()
			}
		})
	}
}

func knowsAllAt(n *node.Node, url string, users int) bool {
	for i := range users {
		if at := n.Seti().Comets(userName(i)); len(at) == 0 || at[len(at)-1] != url {
			return false
		}
	}
	return true
}

// addClient starts a client of the comet "first", or else of "second".
func (w *world) addClient(user string, connected func()) {
	host, cfg := w.network.Host("clients"), client.DefaultConfig("http://cloud.test/cometd")
	cfg.Proxy, cfg.OnConnect, cfg.BackoffMin = nil, connected, 10*time.Millisecond
	cfg.HandshakeExt = func() bayeux.RawJSON { return `{"user":` + bayeux.String(user) + `}` }
	cfg.Dial = func(ctx context.Context, network, _ string) (net.Conn, error) {
		if conn, err := host.DialContext(ctx, network, "first:80"); err == nil {
			return conn, nil
		}
		return host.DialContext(ctx, network, "second:80")
	}
	cl, err := client.New(cfg)
	must(w.b, err)
	w.running.Go(func() { cl.Run(w.ctx) })
}
