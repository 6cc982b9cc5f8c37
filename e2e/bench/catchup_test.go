//go:build e2e

package bench

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/bayeux/resume"
	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const (
	catchUpVar     = "HALLEY_CATCHUP"
	catchUpChannel = "/orders/eu"
)

// TestCatchUp measures how long the Java and the Go client take from a subscribe to the last of 20,000 stored messages,
// and prints the table.
func TestCatchUp(t *testing.T) {
	rounds := number(t, catchUpVar, 0)
	if rounds == 0 {
		t.Skipf("skipped: %s is not set", catchUpVar)
	}
	fmt.Printf("\n%s. Medians of %d rounds (least to most).\n\n%s\n", machine(), rounds, compareCatchUp(t, 20_000, rounds))
}

// backlog is a comet with stored messages after a position.
type backlog struct {
	url      string
	after    uint64
	messages int
}

// compareCatchUp lets the clients take turns, and returns the table as markdown. One JVM is new for each measurement. The
// other runs throughout, and has caught up once in each way before the first round.
func compareCatchUp(t *testing.T, messages, rounds int) string {
	const inGo, inRunningJVM, inNewJVM = "Go", "running JVM", "new JVM"
	b, running := newBacklog(t, messages), peer.StartDefaultJavaHost(t, peer.JavaResume)
	rows := []peer.JavaOptions{
		{Transport: peer.WebSocket}, {Transport: peer.WebSocket, Ack: true},
		{Transport: peer.LongPolling}, {Transport: peer.LongPolling, Ack: true},
	}
	for _, row := range rows {
		b.catchUpInJava(t, running, row)
	}
	measures := map[string]func(*testing.T, peer.JavaOptions) time.Duration{
		inGo:         func(t *testing.T, o peer.JavaOptions) time.Duration { return b.catchUpInGo(t, o.Transport) },
		inRunningJVM: func(t *testing.T, o peer.JavaOptions) time.Duration { return b.catchUpInJava(t, running, o) },
		inNewJVM: func(t *testing.T, o peer.JavaOptions) time.Duration {
			return b.catchUpInJava(t, peer.StartDefaultJavaHost(t, peer.JavaResume), o)
		},
	}

	table := "| transport | Java's acknowledgements | Go, ms | running JVM, ms | ratio | new JVM, ms | ratio |\n|---|---|---|---|---|---|---|\n"
	order := []string{inGo, inRunningJVM, inNewJVM}
	for _, row := range rows {
		millis := map[string][]float64{}
		for round := range rounds {
			for _, column := range order {
				t.Run(fmt.Sprintf("%s/ack=%t/%d/%s", row.Transport, row.Ack, round+1, column), func(t *testing.T) {
					millis[column] = append(millis[column], measures[column](t, row).Seconds()*1000)
				})
			}
			slices.Reverse(order)
		}
		if t.Failed() {
			t.FailNow()
		}
		table += fmt.Sprintf("| %s | %t | %s |", row.Transport, row.Ack, spread("%.0f", millis[inGo]))
		for _, column := range []string{inRunningJVM, inNewJVM} {
			var ratios []float64
			for round, value := range millis[column] {
				ratios = append(ratios, value/millis[inGo][round])
			}
			table += fmt.Sprintf(" %s | %s |", spread("%.0f", millis[column]), spread("%.2f", ratios))
		}
		table += "\n"
	}
	return table
}

// newBacklog stores one message, and after it the given number, which is a multiple of 100. Each has 100 bytes of data.
func newBacklog(t *testing.T, messages int) backlog {
	const batchSize = 100
	c := cloud.New(t)
	c.APIToken = strings.Repeat("t", 40)
	m := c.Comet("comet", "--gossip=", "--durable-channels", catchUpChannel, "--store-dir", t.TempDir())
	publish := func(body string) (position uint64) {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+m.Listen+"/halley/v1/publish", strings.NewReader(body))
		req.Header.Set("Authorization", "Bearer "+c.APIToken)
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		var confirmation struct{ Position uint64 }
		if err := json.NewDecoder(res.Body).Decode(&confirmation); err != nil || res.StatusCode != http.StatusOK {
			t.Fatalf("publish: %s, %v", res.Status, err)
		}
		return confirmation.Position
	}
	message := fmt.Sprintf(`{"channel":%q,"data":{"text":%q}}`, catchUpChannel, strings.Repeat("x", 89))
	b := backlog{url: m.URL(), after: publish(message), messages: messages}
	for range messages / batchSize {
		publish("[" + strings.Join(slices.Repeat([]string{message}, batchSize), ",") + "]")
	}
	return b
}

func (b backlog) catchUpInJava(t *testing.T, h peer.JavaHost, o peer.JavaOptions) time.Duration {
	o.URL = b.url
	c := h.Open(t, o)
	if got := c.Connected(proc.Patience, 0).Transport; got != o.Transport {
		t.Fatalf("%s uses %s", c.Name, got)
	}
	c.Read(catchUpChannel, peer.Reading{After: b.after, Count: b.messages})
	testenv.Until(t, 2*proc.Patience, c.Name+" catches up", func() bool { return c.Times("counted") > 0 })
	events := c.All()
	counted := events[slices.IndexFunc(events, func(e peer.Event) bool { return e.Event == "counted" })]
	c.Disconnect()
	return time.Duration(counted.Micros) * time.Microsecond
}

func (b backlog) catchUpInGo(t *testing.T, transport string) time.Duration {
	connected, counted, count := make(chan struct{}), make(chan struct{}), 0
	cfg := client.DefaultConfig(b.url)
	cfg.Durable, cfg.Transports = true, []client.Transport{client.Transport(transport)}
	cfg.OnConnect = sync.OnceFunc(func() { close(connected) })
	cfg.OnGap = func(gap resume.Gap) { t.Errorf("Go's client is told of the gap %v", gap) }
	cfg.OnMessage = func(*bayeux.Message) {
		if count++; count == b.messages {
			close(counted)
		}
	}
	c, err := client.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() { c.Run(t.Context()) })
	t.Cleanup(running.Wait)
	await := func(what string, done chan struct{}) {
		select {
		case <-done:
		case <-time.After(2 * proc.Patience):
			t.Fatalf("Go's client has not %s", what)
		}
	}

	await("connected", connected)
	began := time.Now()
	c.ResumeAfter(catchUpChannel, b.after)
	if err := c.Subscribe(t.Context(), catchUpChannel); err != nil {
		t.Fatal(err)
	}
	await("caught up", counted)
	return time.Since(began)
}
