//go:build e2e

package moves

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/delivery"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

// plainSocket is a client without acknowledgements, which reads only when it is told to.
type plainSocket struct {
	conn     *websocket.Conn
	clientID string
	last     int // This is the number of the latest news.
}

type plainMessage struct {
	Channel, ClientID, Error string
	Data                     delivery.Message
}

func (p *plainSocket) dial(b *cloud.Balancer) error {
	conn, response, err := websocket.DefaultDialer.Dial("ws://"+b.Listen+cloud.Path, nil)
	if err != nil {
		return err
	}
	p.conn = conn
	conn.SetReadDeadline(time.Now().Add(proc.Patience))
	return response.Body.Close()
}

// send leaves it to the next read to notice an error.
func (p *plainSocket) send(channel, fields string) {
	_ = p.conn.WriteMessage(websocket.TextMessage, fmt.Appendf(nil, `[{"id":"1","channel":%q,"clientId":%q,%s}]`, channel, p.clientID, fields))
}

func (p *plainSocket) connect() { p.send("/meta/connect", `"connectionType":"websocket"`) }

func (s *scene) subscribePlainly() *plainSocket {
	p := new(plainSocket)
	if err := p.dial(s.front); err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() { p.conn.Close() })
	ask := func(channel, fields string) plainMessage {
		p.send(channel, fields)
		var replies []plainMessage
		if err := p.conn.ReadJSON(&replies); err != nil || replies[0].Error != "" {
			s.Fatalf("%s: %+v, %v", channel, replies, err)
		}
		return replies[0]
	}
	p.clientID = ask("/meta/handshake", `"version":"1.0","supportedConnectionTypes":["websocket"]`).ClientID
	ask("/meta/connect", `"connectionType":"websocket","advice":{"timeout":0}`)
	ask("/meta/subscribe", `"subscription":"`+news+`"`)
	p.connect()
	return p
}

// follow reads the news, through next after a close. It returns nil at the first news from there after ctx has ended.
func (p *plainSocket) follow(ctx context.Context, next *cloud.Balancer) error {
	for isAtNext := false; ; {
		var messages []plainMessage
		if p.conn.ReadJSON(&messages) != nil {
			p.conn.Close()
			if err := p.dial(next); err != nil {
				return err
			}
			isAtNext = true
			p.connect()
		}
		for _, m := range messages {
			switch {
			case m.Error == string(bayeux.ErrorNoComet): // The move is not over, and the session lives.
				p.connect()
			case m.Error != "":
				return fmt.Errorf("%s: %s", m.Channel, m.Error)
			case m.Channel != news:
				p.connect()
			case m.Data.N != p.last+1:
				return fmt.Errorf("number %d follows %d", m.Data.N, p.last)
			case isAtNext && ctx.Err() != nil:
				return nil //nolint:nilerr // The end of ctx only says that the test has seen enough.
			default:
				p.last++
			}
		}
	}
}

// The balancer stops when the first sessions have moved, and the others are at any step of their moves.
func TestBalancerStopsDuringMoves(t *testing.T) {
	proc.NeedMachine(t)
	s := openScene(&scene{T: t, movesSessions: true}, 1, "--slow-start", "0s")
	stuck := s.subscribePlainly()
	var prompt []*plainSocket
	for range 100 {
		prompt = append(prompt, s.subscribePlainly())
	}
	s.add(1)
	s.covered()
	next := s.cloud.Balancer("next")
	for _, m := range s.comets {
		next.Takes(m.Name)
	}
	s.speak(s.comets[1], 20*time.Millisecond, 0)
	ctx, finish := context.WithCancel(t.Context())
	var readers sync.WaitGroup
	defer readers.Wait()
	defer finish()
	for _, p := range prompt {
		readers.Go(func() {
			if err := p.follow(ctx, next); err != nil {
				t.Errorf("a prompt client: %v", err)
			}
		})
	}

	before := s.comets[1].Sessions()
	s.comets[0].Signal(syscall.SIGTERM)
	for s.comets[1].Sessions() == before && !s.comets[0].Ended() {
		time.Sleep(time.Millisecond)
	}
	s.front.Stop(proc.Patience)
	finish()
	// Its kernel has taken all messages, so the balancer leaves its session alone. Its move may still have failed.
	if err := stuck.follow(ctx, next); err != nil && !strings.Contains(err.Error(), "402") {
		t.Errorf("the client that has read nothing gets %v, want all news in order or the error 402", err)
	}
}
