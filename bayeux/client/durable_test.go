package client_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/bayeux/resume"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/net/testhook"
	"github.com/halleycomet/halley/internal/test/memnet"
	"github.com/halleycomet/halley/internal/test/memstore"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// stage is a real comet in virtual time, which can be replaced. The channels below /d are durable.
type stage struct {
	*testing.T
	transport client.Transport
	network   *memnet.Network
	log       *memstore.Log
	server    *comet.Server
	stop      func()
	sent      int

	mu    sync.Mutex
	conns []net.Conn
}

// onStage runs a test over each transport.
func onStage(t *testing.T, test func(*stage)) {
	t.Parallel()
	for _, transport := range []client.Transport{client.WebSocket, client.LongPolling} {
		t.Run(string(transport), func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				s := &stage{T: t, transport: transport, network: testenv.Network(t), log: memstore.New(), stop: func() {}}
				s.replaceComet()
				t.Cleanup(func() { s.stop() })
				test(s)
			})
		})
	}
}

func (s *stage) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *stage) equal(what string, got, want any) {
	s.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		s.Fatalf("%s:\ngot  %v\nwant %v", what, got, want)
	}
}

// replaceComet starts a comet that knows no session. Clients need their backoff to find it.
func (s *stage) replaceComet() {
	s.stop()
	cfg := comet.DefaultConfig()
	cfg.Name, cfg.DurableChannels, cfg.Store, cfg.MaxInterval = "comet", []string{"/d/**"}, s.log.Conn(), time.Hour
	server, err := comet.New(cfg)
	s.must(err)
	host := s.network.Host("comet")
	ln, err := host.Listen(":80")
	s.must(err)
	ctx, cancel := context.WithCancel(testhook.WithHost(context.Background(), host))
	var serving sync.WaitGroup
	serving.Go(func() { server.Serve(ctx, ln) })
	s.server, s.stop = server, func() { s.cut(); synctest.Wait(); cancel(); serving.Wait() }
	synctest.Wait()
}

// cut closes the clients' connections.
func (s *stage) cut() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.conns {
		c.Close()
	}
}

// publish publishes the next n numbers, and returns them.
func (s *stage) publish(name string, n int) (numbers []string) {
	channel, err := s.server.Channel(name)
	s.must(err)
	for range n {
		s.sent++
		s.must(channel.Publish(nil, s.sent))
		numbers = append(numbers, strconv.Itoa(s.sent))
	}
	synctest.Wait()
	return numbers
}

func (s *stage) settle() {
	time.Sleep(time.Minute)
	synctest.Wait()
}

// reader is an application. Its fields may be read when the stage has settled.
type reader struct {
	*client.Client
	told []string      // data and gaps
	gate chan struct{} // if set, OnMessage waits for it
	stop func()
	ctx  context.Context
	// The connection breaks in place of the next write, or the next read.
	loseRequest, loseReply atomic.Bool
}

func (s *stage) reader(subscription string, change ...func(*client.Config)) *reader {
	return s.setUp(new(reader), subscription, change...)
}

func (s *stage) setUp(r *reader, subscription string, change ...func(*client.Config)) *reader {
	cfg := client.DefaultConfig("http://comet/cometd")
	cfg.Durable, cfg.Proxy, cfg.Transports = true, nil, []client.Transport{s.transport}
	cfg.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := s.network.Host("reader").DialContext(ctx, network, address)
		if err == nil {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.conns = append(s.conns, c)
			c = tappedConn{c, r}
		}
		return c, err
	}
	cfg.OnHandshake = func(client.Reply) {
		if err := r.Subscribe(r.ctx, subscription); err != nil {
			s.Error(err)
		}
	}
	cfg.OnGap = func(gap resume.Gap) { r.told = append(r.told, fmt.Sprint(gap)) }
	cfg.OnMessage = func(m *bayeux.Message) {
		if at := r.Position(subscription); at != resume.Position(m) {
			s.Errorf("position %d during %s", at, m.Raw)
		}
		r.told = append(r.told, string(m.Data))
		if r.gate != nil {
			<-r.gate
		}
	}
	for _, f := range change {
		f(&cfg)
	}
	var err error
	r.Client, err = client.New(cfg)
	s.must(err)
	return r
}

func (s *stage) run(r *reader) *reader {
	var running sync.WaitGroup
	r.ctx, r.stop = context.WithCancel(context.Background())
	running.Go(func() { r.Run(r.ctx) })
	s.Cleanup(func() { r.stop(); running.Wait() })
	s.settle()
	return r
}

func TestDurableAcrossBreaksAndSessions(t *testing.T) {
	onStage(t, func(s *stage) {
		r := s.run(s.reader("/d/*"))
		s.replaceComet() // before the first message
		want := s.publish("/d/x", 3)
		s.settle()
		s.cut()
		want = append(want, s.publish("/d/y", 3)...)
		s.settle()
		s.replaceComet()
		want = append(want, s.publish("/d/x", 600)...)
		s.settle()
		s.equal("messages and sessions", []any{r.told, r.Stats().Handshakes}, []any{want, 3})
	})
}

func TestDurableOverflowLosesNothing(t *testing.T) {
	onStage(t, func(s *stage) {
		r := s.reader("/d/x", func(c *client.Config) { c.MaxQueue = 1000 })
		r.gate = make(chan struct{})
		s.run(r)
		want := s.publish("/d/x", 50)
		s.settle()
		close(r.gate)
		s.settle()
		s.equal("messages, breaks, dropped", []any{r.told, r.Stats().Breaks > 0, r.Stats().Dropped}, []any{want, true, 0})
	})
}

func TestDurablePositionStaysBehindTheQueue(t *testing.T) {
	onStage(t, func(s *stage) {
		first := s.reader("/d/x")
		first.gate = make(chan struct{})
		s.run(first)
		want := s.publish("/d/x", 5)
		s.settle() // connect replies name the last position
		first.stop()
		synctest.Wait()
		close(first.gate)
		s.settle()
		second := s.reader("/d/x")
		second.ResumeAfter("/d/x", first.Position("/d/x"))
		s.run(second)
		s.equal("messages of each", []any{first.told, second.told}, []any{want[:1], want[1:]})
	})
}

func TestDurableBeginsInThePast(t *testing.T) {
	onStage(t, func(s *stage) {
		s.publish("/d/x", 2)
		s.settle()
		want := s.publish("/d/x", 2)
		s.settle()
		durable, plain := s.reader("/d/x/"), s.reader("/plain")
		durable.ResumeSince("/d/x/", time.Now().Add(-90*time.Second))
		plain.ResumeSince("/plain", time.Now().Add(-90*time.Second))
		s.run(durable)
		s.run(plain)
		s.publish("/plain", 1)
		s.equal("durable", durable.told, want)
		s.equal("plain", plain.told, "[{/plain not_durable} 5]")
	})
}

func TestDurableGapComesInItsPlace(t *testing.T) {
	onStage(t, func(s *stage) {
		r := s.run(s.reader("/d/x"))
		s.publish("/d/x", 1)
		s.cut()
		s.publish("/d/x", 3)
		s.log.Wipe()
		s.replaceComet()
		s.settle()
		s.publish("/d/x", 1)
		s.equal("told", r.told, "[1 {/d/x expired} 5]")
	})
}

func TestDurableUnsubscribeForgets(t *testing.T) {
	onStage(t, func(s *stage) {
		r := s.run(s.reader("/d/x"))
		want := s.publish("/d/x", 1)
		s.must(r.Unsubscribe(r.ctx, "/d/x"))
		s.publish("/d/x", 1)
		s.equal("position", r.Position("/d/x"), 0)
		s.must(r.Subscribe(r.ctx, "/d/x"))
		_, err := r.Batch(r.ctx, []client.Request{client.UnsubscribeRequest("/d/x"), client.SubscribeRequest("/d/x")})
		s.must(err)
		s.replaceComet()
		want = slices.Concat(want, s.publish("/d/x", 1))
		s.settle()
		s.equal("told", r.told, want)
	})
}
