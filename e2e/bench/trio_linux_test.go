//go:build e2e

package bench

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/rig"
	"github.com/halleycomet/halley/e2e/internal/wire"
	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const (
	trioToken     = "the-API-token-of-a-benchmark-of-32-bytes"
	narrowChannel = "/bench/narrow" // has one subscriber at each of the other two comets
	wideChannel   = "/bench/wide"   // has many at each comet
	homeChannel   = "/bench/home"   // has many at the first comet, and one at each other
)

// trio is three linked comets with their subscribers. All messages are published at the first.
type trio struct {
	comets    []*proc.Process
	url       string // of the first comet
	delivered atomic.Int64
	audience  map[string]int64 // subscribers by channel

	api       *http.Client
	publisher *wire.Socket
	clientID  string
}

func startTrio(t *testing.T, program string, wideAudience int) *trio {
	t.Helper()
	c := &trio{audience: map[string]int64{}, api: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 64}}}
	t.Cleanup(c.api.CloseIdleConnections)
	var urls []string
	for i := range 3 {
		ports := filepath.Join(t.TempDir(), "ports")
		args := []string{"serve", "--name", fmt.Sprint("comet-", i), "--listen", testenv.Addr(t), "--timeout", "600s", "--ws-idle-timeout", "1h", "--port-file", ports}
		if i > 0 {
			args = append(args, "--oort", strings.Join(urls, ","), "--rules-file", testenv.OpenRules(t))
		}
		p := proc.Start(t, proc.Spec{Name: "comet", Path: program, Args: args, Env: []string{"HALLEY_OORT_SECRET=" + linkSecret, "HALLEY_API_TOKEN=" + trioToken}})
		c.comets, urls = append(c.comets, p), append(urls, "http://"+p.Ports(ports)["listen"]+"/cometd")
	}
	c.url = urls[0]
	for i, url := range urls {
		if i > 0 {
			c.subscribe(t, url, narrowChannel)
			c.subscribe(t, url, homeChannel)
		}
		for range wideAudience / 3 {
			c.subscribe(t, url, wideChannel)
			c.subscribe(t, c.url, homeChannel)
		}
	}
	c.publisher, c.clientID = socketSession(t, c.url)
	return c
}

func (c *trio) subscribe(t *testing.T, url, channel string) {
	s, _ := socketSession(t, url, channel)
	c.audience[channel]++
	go func() {
		for {
			_, frame, err := s.Read(time.Hour)
			if err != nil {
				return // The test has ended, or run misses the deliveries.
			}
			c.delivered.Add(int64(bytes.Count(frame, []byte(`"data":`))))
		}
	}()
}

// trioLoad says how messages are published. Each of the publishes in flight is replaced when it has been confirmed.
type trioLoad struct {
	row      string
	channel  string
	overAPI  bool
	inFlight int
	pause    time.Duration // after each confirmation of the API
}

// trioCost is what one window has found.
type trioCost struct {
	cpu   time.Duration // of all three comets
	waits []float64     // for each confirmation, in milliseconds
}

// run publishes for a while, and waits for all deliveries.
func (c *trio) run(t *testing.T, l trioLoad, d time.Duration) (cost trioCost) {
	t.Helper()
	before, delivered, end := c.cpu(t), c.delivered.Load(), time.Now().Add(d)
	if l.overAPI {
		cost.waits = c.publishOverAPI(t, l, end)
	} else {
		cost.waits = c.publishOverSocket(t, l, end)
	}
	want := delivered + int64(len(cost.waits))*c.audience[l.channel]
	proc.Until(t, proc.Patience, "all messages have arrived", func() error {
		if got := c.delivered.Load(); got != want {
			return fmt.Errorf("%d of %d deliveries", got, want)
		}
		return nil
	})
	cost.cpu = c.cpu(t) - before
	return cost
}

func millisecondsSince(began time.Time) float64 { return time.Since(began).Seconds() * 1e3 }

func (c *trio) publishOverAPI(t *testing.T, l trioLoad, end time.Time) (waits []float64) {
	url, body := strings.TrimSuffix(c.url, "/cometd")+"/halley/v1/publish", fmt.Sprintf(`{"channel":%q,"data":%q}`, l.channel, linkText)
	var mu sync.Mutex
	var callers sync.WaitGroup
	for range l.inFlight {
		callers.Go(func() {
			for began := time.Now(); began.Before(end); began = time.Now() {
				request, _ := http.NewRequest(http.MethodPost, url, strings.NewReader(body))
				request.Header.Set("Authorization", "Bearer "+trioToken)
				response, err := c.api.Do(request)
				if err != nil {
					t.Error(err)
					return
				}
				_, _ = io.Copy(io.Discard, response.Body)
				response.Body.Close()
				mu.Lock()
				waits = append(waits, millisecondsSince(began))
				mu.Unlock()
				time.Sleep(l.pause)
			}
		})
	}
	callers.Wait()
	return waits
}

func (c *trio) publishOverSocket(t *testing.T, l trioLoad, end time.Time) (waits []float64) {
	frame := fmt.Appendf(nil, `[{"id":"1","channel":%q,"clientId":%q,"data":%q}]`, l.channel, c.clientID, linkText)
	var sent []time.Time
	for {
		for len(sent)-len(waits) < l.inFlight && time.Now().Before(end) {
			sent = append(sent, time.Now())
			if err := c.publisher.Write(wsframe.OpText, frame); err != nil {
				t.Fatal(err)
			}
		}
		if len(waits) == len(sent) {
			return waits
		}
		if _, reply, err := c.publisher.Read(proc.Patience); err != nil || !bytes.Contains(reply, []byte(`"successful":true`)) {
			t.Fatalf("got the reply %s, and the error %v", reply, err)
		}
		waits = append(waits, millisecondsSince(sent[len(waits)]))
	}
}

func (c *trio) cpu(t *testing.T) (sum time.Duration) {
	t.Helper()
	for _, p := range c.comets {
		usage, err := rig.UsageOf(p.PID())
		if err != nil {
			t.Fatal(err)
		}
		sum += usage.CPU
	}
	return sum
}
