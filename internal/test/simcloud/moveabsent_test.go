package simcloud_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/sleep"
)

// absentPage is a client that acknowledges by count, and is frozen. Its connection takes all messages and closes in order, but
// the page sees none of them. It opens the next connection only after an absence, and has still counted nothing.
type absentPage struct {
	*askScene
	id   string
	stop func()

	// Read these after stop.
	heard  map[string]int // This has the last number of each feed that the latest connection has got in order.
	ending string
}

func (s *askScene) addAbsentPage(absence time.Duration) *absentPage {
	k := openCountingSocket(s.Cloud)
	ext := s.newLogin().With("ack", "true").With(bayeux.ExtSession, `{"push":true}`)
	_, welcome := k.ask(bayeux.MetaHandshake, `"version":"1.0","ext":`+string(ext))
	k.ask(bayeux.MetaSubscribe, fmt.Sprintf(`"clientId":%q,"subscription":%q`, welcome.ClientID, plainChannel))
	ctx, cancel := context.WithCancel(s.Context())
	var running sync.WaitGroup
	p := &absentPage{askScene: s, id: welcome.ClientID, stop: func() {
		cancel()
		running.Wait()
	}}
	s.Cleanup(p.stop)
	running.Go(func() {
		p.ignoreMessages(ctx, k.conn)
		for p.ending == "" && sleep.For(ctx, absence) {
			if conn, err := dialAsPhone(s.Cloud); err == nil {
				p.ignoreMessages(ctx, conn)
			}
		}
	})
	return p
}

// ignoreMessages keeps a connection until it ends.
func (p *absentPage) ignoreMessages(ctx context.Context, conn *websocket.Conn) {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	p.heard = map[string]int{}
	connect := fmt.Appendf(nil, `[{"id":"1","channel":"/meta/connect","clientId":%q,"connectionType":"websocket","ext":{"halley.received":0}}]`, p.id)
	conn.WriteMessage(websocket.TextMessage, connect)
	for {
		_, text, err := conn.ReadMessage()
		if err != nil {
			return
		}
		messages, _ := bayeux.Parse(text)
		for _, m := range messages {
			switch name, number, _ := strings.Cut(m.Data.Text(), " "); {
			case strings.HasPrefix(m.Error, "402:"):
				p.ending = fmt.Sprint(m.Error, " ", m.Ext)
				return
			case m.Channel == bayeux.MetaConnect && sleep.For(ctx, promptPause):
				conn.WriteMessage(websocket.TextMessage, connect)
			case number == fmt.Sprint(p.heard[name]+1):
				p.heard[name]++
			}
		}
	}
}

// expectContinued fails the test unless the latest connection has got everything, since nothing was ever acknowledged.
func (p *absentPage) expectContinued(feeds []*feed) {
	p.Helper()
	p.stop()
	if p.ending != "" {
		p.Errorf("the absent page was told to handshake: %s", p.ending)
		return
	}
	for _, f := range feeds {
		if f.channel == plainChannel && p.heard[f.name] != f.last {
			p.Errorf("the absent page got %d of %d from %s", p.heard[f.name], f.last, f.name)
		}
	}
}
