package chaos

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/crowd"
)

// socket is a duplex link on which one frame comes.
type socket struct {
	pollLink
	text   *[]byte
	closed chan struct{}
}

func (s *socket) Duplex() bool { return true }
func (s *socket) Close()       { close(s.closed) }

func (s *socket) Receive() (text *[]byte, err error) {
	if text, s.text = s.text, nil; text != nil {
		return text, nil
	}
	<-s.closed
	return nil, errors.New("closed")
}

// Replies to publishes are counted on a WebSocket even during a pause. Replies to unknown messages are ignored.
func TestRepliesToPublishes(t *testing.T) {
	reply := func(id, why string) string {
		return fmt.Sprintf(`{"channel":"/x","id":%q,"successful":%v,"error":%q},`, id, why == "", why)
	}
	frame := "[" + reply("p0x0", "") + reply("p0x1", "403::denied") + reply("p0x2", string(bayeux.ErrorCometLost)) + reply("p0x3", "403::denied") + reply("p0x4", "403::denied") +
		reply("p1x0", "403::denied") + reply("p-1x0", "403::denied") + reply("7", "403::denied") + `{"channel":"/meta/connect","successful":true,"advice":{"interval":70}}]`
	for name, take := range map[string]func(*client, *[]byte) error{
		"while it waits": func(c *client, text *[]byte) error {
			_, err := c.Handle(text, nil)
			return err
		},
		"during a pause": func(c *client, text *[]byte) error {
			c.Link = &socket{text: text, closed: make(chan struct{})}
			defer c.HangUp()
			return c.Pause(c.ctx, time.Second)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newLoneClient(t, Kind{Transport: crowd.WebSocket, Like: LikeJavaScript}, nil)
			c.room.Published.Store(4)
			c.room.addFate(3, fateReceived)
			text := crowd.NewBuffer()
			*text = append(*text, frame...)
			if err := take(c, text); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			c.run.stray.Add(5)
			c.run.recordLag(time.Millisecond)
			var r Report
			c.run.finishReport(&r, time.Second)
			if o := r.Total; o.Published != 4 || o.Refused != 1 || o.Unknown != 1 || r.Contradicted != 1 || r.Refused["403::denied"] != 2 || len(r.Refused) != 1 {
				t.Errorf("%s: %+v, %d contradicted, %v", name, o, r.Contradicted, r.Refused)
			}
			if r.Stray != 5 || r.Tool.Lag.Count != 1 || c.Advice.Interval != 70*time.Millisecond {
				t.Errorf("%s: %d stray, %+v, %+v", name, r.Stray, r.Tool, c.Advice)
			}
		})
	}
}

// Clients start evenly over the ramp, and each room has the same number of each kind.
func TestClientsAreSpread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newLoneClient(t, Kind{}, nil).run
		r.tally = newTally(make([]Kind, 2), time.Second, time.Second)
		r.clients, r.rooms, r.cfg = nil, []*room{{}, {Room: crowd.Room{Index: 1}}}, Config{Clients: 8, Ramp: 16 * time.Second}
		r.connecting.clients = 8
		nobody, cancel := context.WithCancel(t.Context())
		cancel()
		var all sync.WaitGroup
		if err := r.connectClients(t.Context(), nobody, &all); err != nil {
			t.Fatal(err)
		}
		all.Wait()
		seen := map[[2]int]int{} // by room and kind
		for i, c := range r.clients {
			seen[[2]int{c.room.Index, c.kind}]++
			if want := time.Duration(2*i) * time.Second; c.startDelay != want || c.number != i {
				t.Errorf("client %d comes in after %v, want %d after %v", c.number, c.startDelay, i, want)
			}
		}
		for at, n := range seen {
			if n != 2 || len(seen) != 4 {
				t.Errorf("room %d has %d of kind %d", at[0], n, at[1])
			}
		}
	})
}

// The messages of all rooms are due one after the other, as far apart as the rate says.
func TestMessagesAreSpread(t *testing.T) {
	r := newLoneClient(t, Kind{}, nil).run
	r.cfg.Rate, r.cfg.Duration = 10, time.Second
	r.rooms = nil
	for range 2 {
		p := &publisher{run: r, rooms: []*room{{}, {}}}
		r.publishers, r.rooms = append(r.publishers, p), append(r.rooms, p.rooms...)
	}
	const begin = time.Minute
	r.scheduleMessages(begin)
	due := map[time.Duration]bool{}
	for _, to := range r.rooms {
		for seq := range int64(2) {
			due[to.dueAt(seq)] = true
		}
	}
	for i := range 8 {
		if at := begin + time.Duration(i)*100*time.Millisecond; !due[at] {
			t.Errorf("nothing is due at %v, but at %v", at, due)
		}
	}
	for i, p := range r.publishers {
		if p.first != begin+time.Duration(i)*100*time.Millisecond || p.step != 200*time.Millisecond {
			t.Errorf("publisher %d begins at %v, and goes on each %v", i, p.first, p.step)
		}
	}
}
