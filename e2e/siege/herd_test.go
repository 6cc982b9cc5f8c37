//go:build e2e && bounds && full

package siege

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// herd is many long-polling clients, as lean as can be: a connection, and a goroutine
// that does what the replies advise.
type herd struct {
	addr string
	quit chan struct{}
	wg   sync.WaitGroup

	polling  atomic.Int64 // clients that have a session and have sent a connect
	sessions atomic.Int64 // successful handshakes
	refused  atomic.Int64 // handshakes that were told to come later

	mu   sync.Mutex
	errs []error // guarded by mu
}

// member is one client of the herd.
type member struct {
	herd     *herd
	conn     net.Conn
	in       *bufio.Reader
	clientID string
	cookie   string
}

func startHerd(t *testing.T, addr string, n int) *herd {
	t.Helper()
	h := &herd{addr: addr, quit: make(chan struct{})}
	conns := make([]net.Conn, n)
	for i := range conns {
		d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 50, byte(1+i%200))}, Timeout: proc.Patience}
		conn, err := d.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		conns[i] = conn
		m := &member{herd: h, conn: conn, in: bufio.NewReaderSize(conn, 2048)}
		h.wg.Go(func() {
			if err := m.live(); err != nil {
				select {
				case <-h.quit:
				default:
					h.mu.Lock()
					h.errs = append(h.errs, err)
					h.mu.Unlock()
				}
			}
		})
	}
	t.Cleanup(func() {
		close(h.quit)
		for _, c := range conns {
			c.Close()
		}
		h.wg.Wait()
	})
	return h
}

// failed is what went wrong with some of the clients.
func (h *herd) failed() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.errs) == 0 {
		return nil
	}
	return fmt.Errorf("%d of the clients failed, the first of them: %w", len(h.errs), h.errs[0])
}

// live handshakes and connects, for ever, as the advice says. Like CometD's clients it waits a second more after each
// failure in a row.
func (m *member) live() error {
	for failures := 0; ; {
		text := `[{"id":"1","channel":"/meta/handshake","version":"1.0","supportedConnectionTypes":["long-polling"]}]`
		if m.clientID != "" {
			text = fmt.Sprintf(`[{"id":"2","channel":"/meta/connect","clientId":%q,"connectionType":"long-polling"}]`, m.clientID)
		}
		if m.clientID != "" {
			m.herd.polling.Add(1)
		}
		reply, err := m.ask(text)
		if m.clientID != "" {
			m.herd.polling.Add(-1)
		}
		switch {
		case err != nil:
			return err
		case m.clientID == "" && reply.Successful:
			m.clientID = reply.ClientID
			m.herd.sessions.Add(1)
			failures = 0
		case m.clientID == "":
			m.herd.refused.Add(1)
			failures++
		case reply.Advice != nil && reply.Advice.Reconnect == "handshake":
			m.clientID = ""
		case !reply.Successful:
			return fmt.Errorf("connect: %s", reply.Error)
		}
		pause := time.Duration(failures) * time.Second
		if reply.Advice != nil && reply.Advice.Interval != nil {
			pause += time.Duration(*reply.Advice.Interval) * time.Millisecond
		}
		if pause == 0 {
			continue
		}
		select {
		case <-m.herd.quit:
			return nil
		case <-time.After(pause):
		}
	}
}

func (m *member) ask(body string) (wire.Message, error) {
	cookie := ""
	if m.cookie != "" {
		cookie = "Cookie: " + m.cookie + "\r\n"
	}
	if _, err := fmt.Fprintf(m.conn, "POST %s HTTP/1.1\r\nHost: herd\r\n%sContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s",
		cloud.Path, cookie, len(body), body); err != nil {
		return wire.Message{}, err
	}
	res, err := http.ReadResponse(m.in, nil)
	if err != nil {
		return wire.Message{}, err
	}
	text, err := io.ReadAll(res.Body)
	if err != nil {
		return wire.Message{}, err
	}
	if res.StatusCode != http.StatusOK {
		return wire.Message{}, fmt.Errorf("status %d: %.200q", res.StatusCode, text)
	}
	for _, c := range res.Cookies() {
		m.cookie = c.Name + "=" + c.Value
	}
	all, err := wire.Parse(bytes.TrimSpace(text))
	if err != nil || len(all) == 0 {
		return wire.Message{}, errors.Join(err, fmt.Errorf("answered %.200q", text))
	}
	return all[len(all)-1], nil
}

// The clients of a comet that is killed, all of them at once, come back no faster than
// the configured pace, not much slower either, and none of them fails.
//
// A machine that has other things to do is no sign of trouble here: a comet may take its time to accept thousands of
// connections, and a client to send its next poll.
func TestHerdComesBackAtItsPaceBound(t *testing.T) {
	n, rate, burst := testenv.Clients(9000), 1500, 250*time.Millisecond
	longMaxInterval := []string{"--max-interval", "2m"}
	c := cloud.New(t)
	first := c.Comet("comet-1", longMaxInterval...)
	b := c.Balancer("balancer", "--handshake-rate", fmt.Sprint(rate), "--handshake-burst", burst.String(),
		"--dial-timeout", "20s", "--redial", "20s", "--check-timeout", "20s")
	b.Covers(first)
	herd := startHerd(t, b.Listen, n)
	allPoll := func() error {
		if err := herd.failed(); err != nil {
			t.Fatal(err)
		}
		if p := herd.polling.Load(); p != int64(n) {
			return fmt.Errorf("%d of %d poll", p, n)
		}
		return nil
	}
	proc.Until(t, 3*time.Minute, "all clients poll", allPoll)
	second := c.Comet("comet-2", longMaxInterval...)
	b.Covers(first, second)
	before, sessions := second.Handshakes(), herd.sessions.Load()

	killed := time.Now()
	first.Kill()
	counts := countHandshakes(t, second, before, n, killed)
	proc.Until(t, 3*time.Minute, "all clients poll again", allPoll)
	took := time.Since(killed)
	fastest := peakRate(counts, 3*time.Second)
	t.Logf("%d clients were back after %v, at most %.0f a second; %d were told to come later",
		n, took.Round(10*time.Millisecond), fastest, herd.refused.Load())
	if made := herd.sessions.Load() - sessions; made != int64(n) {
		t.Errorf("%d handshakes by %d clients", made, n)
	}
	// A busy machine delays handshakes but never brings one forward, so this bound needs no slack.
	for _, c := range counts {
		if due := float64(rate)*(c.answered+burst).Seconds() + 1; c.handshakes > due {
			t.Errorf("%.0f handshakes %v after the kill, want at most %.0f", c.handshakes, c.answered, due)
			break
		}
	}
	// Delayed handshakes come all at once, so the rate is taken over several seconds.
	if limit := testenv.Ratio(1.5) * float64(rate); fastest > limit {
		t.Errorf("%.0f handshakes a second, want at most %.0f", fastest, limit)
	}
	ideal := time.Duration(n) * time.Second / time.Duration(rate)
	if limit := 2*ideal + testenv.Bound(5*time.Second); took > limit {
		t.Errorf("the last was back after %v, want %v", took, limit)
	}
}

// handshakeCount is a reading of a comet's counter, taken some time between question and answer.
type handshakeCount struct {
	asked, answered time.Duration
	handshakes      float64
}

// countHandshakes reads a comet's counter until it has grown by n.
func countHandshakes(t *testing.T, m *cloud.Comet, before float64, n int, since time.Time) []handshakeCount {
	t.Helper()
	counts := []handshakeCount{{}}
	proc.Until(t, 2*time.Minute, "all handshakes", func() error {
		asked := time.Since(since)
		handshakes := m.Handshakes() - before
		counts = append(counts, handshakeCount{asked, time.Since(since), handshakes})
		if handshakes < float64(n) {
			return fmt.Errorf("%v of %d", handshakes, n)
		}
		return nil
	})
	return counts
}

// peakRate returns the most handshakes a second in any period of the given length or longer.
func peakRate(counts []handshakeCount, period time.Duration) (peak float64) {
	for i, from := range counts {
		for _, to := range counts[i+1:] {
			peak = max(peak, (to.handshakes-from.handshakes)/max(period, to.answered-from.asked).Seconds())
		}
	}
	return peak
}
