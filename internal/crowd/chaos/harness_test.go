package chaos

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestMain(m *testing.M) { testenv.Main(m) }

// quickConfig is a small and short run.
func quickConfig(url string) Config {
	c := DefaultConfig()
	c.URL, c.Clients, c.Rooms, c.Publishers, c.Rate = url, 20, 4, 2, 200
	c.Arrivals = 0 // many tests count the sessions at the server
	c.Duration, c.Settle, c.Grace = 500*time.Millisecond, 250*time.Millisecond, 5*time.Second
	return c
}

func mustRun(t *testing.T, cfg Config) *Report {
	t.Helper()
	cfg.Log = func(line string) { t.Log(line) }
	r, err := Run(testenv.Context(t), cfg)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// act is a fault that a test does itself.
type act func()

func (a act) String() string { return "a test" }
func (a act) Do(_ context.Context, begun func(string)) error {
	begun("a test")
	a()
	return nil
}

// checkMillis compares a time of a report, which is rounded by less than a hundredth, with the exact one.
func checkMillis(t *testing.T, what string, got float64, want time.Duration) {
	t.Helper()
	if math.Abs(got-toMillis(want)) > toMillis(max(want, time.Millisecond))/100 {
		t.Errorf("%s: got %.1f ms, want %v", what, got, want)
	}
}

// pollLink is a link over long-polling on which a test answers; "" is no answer at all.
type pollLink struct {
	crowd.Link
	answer   func(m *bayeux.Message) string
	deadline time.Time
	text     string
}

func (p *pollLink) Duplex() bool                          { return false }
func (p *pollLink) SetDeadline(t time.Time)               { p.deadline = t }
func (p *pollLink) Close()                                {}
func (p *pollLink) ForSending(context.Context) crowd.Link { return p }

func (p *pollLink) Send(request []byte) error {
	all, err := bayeux.Parse(request)
	if err != nil {
		return err
	}
	p.text = p.answer(&all[0])
	return nil
}

func (p *pollLink) Receive() (*[]byte, error) {
	if p.text == "" {
		time.Sleep(time.Until(p.deadline)) // as a read that times out
		return nil, os.ErrDeadlineExceeded
	}
	text := crowd.NewBuffer()
	*text = append(*text, p.text...)
	return text, nil
}

// successful is a reply with more fields, each behind a comma.
func successful(m *bayeux.Message, more string) string {
	return fmt.Sprintf(`[{"channel":%q,"id":%q,"clientId":"s","successful":true%s}]`, m.Channel, m.ID, more)
}

// newLoneClient is a client of a run with a room in which a message is due each second. It has not come in yet.
func newLoneClient(t *testing.T, kind Kind, answer func(m *bayeux.Message) string) *client {
	to := &room{Room: crowd.Room{Channel: "/x"}, step: time.Second, fates: make([]atomic.Uint32, 100)}
	r := &run{
		begin: time.Now(), ctx: t.Context(), connectSlots: make(chan struct{}, 1), rooms: []*room{to}, marks: crowd.NewMarks(crowd.NewRunName(), 100),
		tally: newTally([]Kind{kind}, time.Second, time.Hour), failures: map[string]int{}, refused: map[string]int{},
	}
	r.tally.markStart(0)
	c := &client{run: r, ctx: t.Context(), room: to}
	c.Init(c, kind.sessionOptions())
	c.Link = &pollLink{answer: answer}
	r.clients = []*client{c}
	return c
}

// sample is the report of a run with two faults.
func sample() *Report {
	kind := Kind{Transport: crowd.WebSocket, Cookies: true, Like: LikeJavaScript}
	hit := Outcome{Hit: 3, Back: Times{Count: 3, P50: 12, P99: 1040, Max: 1040}, Published: 30, Deliveries: Deliveries{Delivered: 990, Missed: 10},
		Latency: Times{Count: 990, P50: 0.4, Max: 2}}
	total := hit
	total.Silence, total.Arrivals = Times{Count: 10, P50: 2, Max: 1100}, Arrivals{Count: 9, Retried: 2, Wait: Times{Count: 9, P50: 3, Max: 900}}
	total.Groups = []Group{{Kind: kind, Clients: 10, Hit: 3, Back: hit.Back, Silence: total.Silence, Deliveries: hit.Deliveries}}
	r := &Report{
		URL: "http://127.0.0.1:8080/cometd", Seconds: 60, Clients: 10, Connected: 10, Rooms: 1, Interval: 0.5, Total: total, LateMillis: 1000,
		Faults:   []Fault{{At: 10, Until: 15, What: "docker kill 'a' && echo <b>", Outcome: hit}, {At: 59, What: "reboot", Error: "exit status 1"}},
		Troubles: map[string]int{"closed with 1006": 3},
	}
	for i := range 120 {
		r.Points = append(r.Points, Point{At: float64(i) / 2, Connected: 10, Delivered: 1500, Latency: Times{Count: 5, P50: 0.4, P99: 12, Max: 90}})
	}
	return r
}

// publishLink is a link that refuses writes until a given time, and then answers each request.
type publishLink struct {
	crowd.Link
	opens  time.Time
	answer func(id string) string
	last   []bayeux.Message // the last request
}

func (l *publishLink) Duplex() bool                          { return false }
func (l *publishLink) SetDeadline(time.Time)                 {}
func (l *publishLink) Close()                                {}
func (l *publishLink) ForSending(context.Context) crowd.Link { return l }

func (l *publishLink) Send(request []byte) error {
	if time.Now().Before(l.opens) {
		return errors.New("connection refused")
	}
	all, err := bayeux.Parse(request)
	if err != nil {
		return err
	}
	l.last = all
	return nil
}

func (l *publishLink) Receive() (*[]byte, error) {
	text := crowd.NewBuffer()
	var replies []string
	for i := range l.last {
		replies = append(replies, strings.Trim(l.answer(l.last[i].ID), "[]"))
	}
	*text = fmt.Appendf(*text, "[%s]", strings.Join(replies, ","))
	return text, nil
}

func answer(successful bool, why string) func(string) string {
	return func(id string) string {
		return fmt.Sprintf(`[{"channel":"/x","id":%q,"successful":%v,"error":%q}]`, id, successful, why)
	}
}
