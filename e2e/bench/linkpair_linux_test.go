//go:build e2e

package bench

import (
	"bytes"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/rig"
	"github.com/halleycomet/halley/e2e/internal/wire"
	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const (
	linkSecret  = "the secret of a benchmark"
	linkChannel = "/bench/link"
)

// linkEnd starts a server that joins the one at a URL, if that is not empty.
type linkEnd func(tb testing.TB, join string) (p *proc.Process, url string)

func cometEnd(program string) linkEnd {
	return func(tb testing.TB, join string) (*proc.Process, string) {
		tb.Helper()
		ports := filepath.Join(tb.TempDir(), "ports")
		args := []string{"serve", "--listen", testenv.Addr(tb), "--admin", "127.0.0.1:0", "--timeout", "600s", "--ws-idle-timeout", "1h", "--port-file", ports}
		if join != "" {
			args = append(args, "--oort", join, "--rules-file", testenv.OpenRules(tb))
		}
		p := proc.Start(tb, proc.Spec{Name: "comet", Path: program, Args: args, Env: []string{"HALLEY_OORT_SECRET=" + linkSecret}})
		addrs := p.Ports(ports)
		tb.Logf("profile: http://%s/debug/pprof/profile", addrs["admin"])
		return p, "http://" + addrs["listen"] + "/cometd"
	}
}

func cometdEnd(tb testing.TB, join string) (*proc.Process, string) {
	tb.Helper()
	s := peer.StartOortServer(tb, linkSecret, linkChannel, join, held)
	return s.Process, s.URL
}

// linkPair is two linked servers, with a publisher at the first and a subscriber at the second.
type linkPair struct {
	column                string
	servers               [2]*proc.Process
	publisher, subscriber *wire.Socket
	clientID              string // the publisher's
	sent, came            int
}

func startLinkPair(t *testing.T, column string, from, to linkEnd) *linkPair {
	t.Helper()
	p := &linkPair{column: column}
	var first, second string
	p.servers[0], first = from(t, "")
	p.servers[1], second = to(t, first)
	p.subscriber, _ = socketSession(t, second, linkChannel)
	p.publisher, p.clientID = socketSession(t, first)

	// Messages cross once the second server has subscribed at the first.
	probe := fmt.Appendf(nil, `[{"id":"1","channel":%q,"clientId":%q,"data":"probe"}]`, linkChannel, p.clientID)
	crossed := make(chan error, 1)
	go func() {
		_, _, err := p.subscriber.Read(2 * proc.Patience)
		crossed <- err
	}()
	proc.Until(t, proc.Patience, column+": a message crosses the link", func() error {
		select {
		case err := <-crossed:
			return err
		default:
			p.write(t, probe)
			return fmt.Errorf("none has come; the last reply was %s", p.read(t, p.publisher))
		}
	})
	return p
}

// socketSession makes a session over WebSocket whose connect is held.
func socketSession(t *testing.T, url string, channels ...string) (s *wire.Socket, clientID string) {
	t.Helper()
	s = wire.MustOpen(t, url, "")
	write := func(fields string) {
		if err := s.Write(wsframe.OpText, fmt.Appendf(nil, `[{"id":"1","clientId":%q,%s}]`, clientID, fields)); err != nil {
			t.Fatal(err)
		}
	}
	ask := func(fields string) bayeux.Message {
		write(fields)
		_, frame, err := s.Read(proc.Patience)
		replies, _ := bayeux.Parse(frame)
		if err != nil || len(replies) != 1 || !replies[0].Successful {
			t.Fatalf("%s: %s, %v", fields, frame, err)
		}
		return replies[0]
	}
	clientID = ask(`"channel":"/meta/handshake","version":"1.0","supportedConnectionTypes":["websocket"]`).ClientID
	for _, channel := range channels {
		ask(`"channel":"/meta/subscribe","subscription":"` + channel + `"`)
	}
	const connect = `"channel":"/meta/connect","connectionType":"websocket"`
	ask(connect + `,"advice":{"timeout":0}`)
	write(connect)
	return s, clientID
}

// linkLoad says how messages are published.
type linkLoad struct {
	row      string
	inFlight int // published, and not yet at the subscriber
	batch    int // in one frame
}

// linkCost is what a run has found, in microseconds for each message.
type linkCost struct {
	cpu     [2]float64 // of the two servers
	elapsed float64
}

// run publishes for a while, and fails unless each message has come once and in order.
func (p *linkPair) run(t *testing.T, l linkLoad, d time.Duration) (cost linkCost) {
	t.Helper()
	before, first, began := p.cpu(t), p.sent, time.Now()
	replied := 0
	for more := true; more || p.came < p.sent; more = time.Since(began) < d {
		for ; more && p.sent-p.came+l.batch <= l.inFlight; p.sent += l.batch {
			p.write(t, p.frame(l.batch))
		}
		p.receive(t)
		for first+replied < p.came {
			replied += bytes.Count(p.read(t, p.publisher), []byte(`"successful":true`))
		}
	}
	n := float64(p.sent - first)
	cost.elapsed = float64(time.Since(began).Microseconds()) / n
	for i, after := range p.cpu(t) {
		cost.cpu[i] = float64((after - before[i]).Microseconds()) / n
	}
	return cost
}

// linkText makes the data of a message about 100 bytes long.
var linkText = strings.Repeat("x", 70)

// frame is the next n publishes.
func (p *linkPair) frame(n int) []byte {
	var frame []byte
	for i := p.sent; i < p.sent+n; i++ {
		frame = fmt.Appendf(frame, `,{"id":"%d","channel":"%s","clientId":"%s","data":{"number":%d,"text":"%s"}}`, i, linkChannel, p.clientID, i, linkText)
	}
	frame[0] = '['
	return append(frame, ']')
}

// receive reads one frame of the subscriber. It does not parse it, to leave the processors to the servers.
func (p *linkPair) receive(t *testing.T) {
	frame := p.read(t, p.subscriber)
	for _, rest := range bytes.Split(frame, []byte(`"number":`))[1:] {
		if digits := rest[:max(0, bytes.IndexAny(rest, ",}"))]; string(digits) != strconv.Itoa(p.came) {
			t.Fatalf("%s: number %d is due, but there came %s", p.column, p.came, frame)
		}
		p.came++
	}
}

func (p *linkPair) write(t *testing.T, frame []byte) {
	if err := p.publisher.Write(wsframe.OpText, frame); err != nil {
		t.Fatalf("%s: %v", p.column, err)
	}
}

func (p *linkPair) read(t *testing.T, s *wire.Socket) []byte {
	_, frame, err := s.Read(proc.Patience)
	if err != nil {
		t.Fatalf("%s: after %d of %d messages: %v", p.column, p.came, p.sent, err)
	}
	return frame
}

func (p *linkPair) cpu(t *testing.T) (cpu [2]time.Duration) {
	t.Helper()
	for i, s := range p.servers {
		u, err := rig.UsageOf(s.PID())
		if err != nil {
			t.Fatal(err)
		}
		cpu[i] = u.CPU
	}
	return cpu
}
