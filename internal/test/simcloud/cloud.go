package simcloud

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/internal/test/memnet"
	"github.com/halleycomet/halley/internal/test/memstore"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// The ports of every balancer and comet. Links between comets use BayeuxPort.
const (
	BayeuxPort = 8080
	GossipPort = 7946
)

// Cloud is the world of one test. Its methods, and those of its balancers and comets, belong to the test's goroutine.
type Cloud struct {
	*testing.T
	Network *memnet.Network
	Rand    *rand.Rand
	// Store keeps the durable channels of all comets.
	Store *memstore.Log
	// Logs has what all processes have logged at level Info and above. The name of a logger begins with its host's.
	Logs *observer.ObservedLogs

	Balancers []*Balancer
	Comets    []*Comet
	Clients   []*Client

	began time.Time
	log   zapcore.Core
	runs  []*run // of all balancers and comets, ended or not
}

// Test runs test with an empty cloud, in a bubble of its own.
func Test(t *testing.T, test func(*Cloud)) {
	t.Helper()
	seed, err := parseSeed(os.Getenv("HALLEY_SEED"))
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("HALLEY_SEED=%d", seed)
	testenv.Run(t, func(t *testing.T) {
		c := &Cloud{T: t, Rand: rand.New(rand.NewPCG(seed, 0)), Store: memstore.New(), began: time.Now()}
		c.Network = testenv.Network(t)
		c.Network.SetLatency(c.Between(50*time.Microsecond, 2*time.Millisecond))
		c.log, c.Logs = observer.New(zapcore.InfoLevel)
		t.Cleanup(c.end)
		test(c)
	})
}

func parseSeed(text string) (uint64, error) {
	switch text {
	case "":
		return 1, nil
	case "random":
		return uint64(rand.Uint32()), nil
	}
	seed, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("HALLEY_SEED: %q is neither a number nor random", text)
	}
	return seed, nil
}

// Between returns a duration from least to most, chosen by the seed.
func (c *Cloud) Between(least, most time.Duration) time.Duration {
	return least + time.Duration(c.Rand.Int64N(int64(most-least)+1))
}

// Note writes a line into the cloud's log, to show what the test did when.
func (c *Cloud) Note(format string, args ...any) {
	_ = c.log.Write(zapcore.Entry{Time: time.Now(), LoggerName: "test", Message: fmt.Sprintf(format, args...)}, nil) // cannot fail
}

const (
	// patience is longer than the longest backoff after the longest timeout.
	patience = 3 * time.Minute
	// step is how often a condition is looked at.
	step = 10 * time.Millisecond
)

// Until waits until ok returns true, and returns how long that took. It fails the test after three minutes.
func (c *Cloud) Until(what string, ok func() bool) time.Duration {
	c.Helper()
	return c.await(func() string {
		if ok() {
			return ""
		}
		return what
	})
}

// await waits until nothing is missing.
func (c *Cloud) await(missing func() string) time.Duration {
	c.Helper()
	for began := time.Now(); ; time.Sleep(step) {
		synctest.Wait()
		what := missing()
		if what == "" {
			return time.Since(began)
		}
		if time.Since(began) > patience {
			c.Fatalf("waited %v in vain for this: %s", patience, what)
		}
	}
}

// Settle waits until the cloud is whole, and returns how long that took: the running comets are linked, the running
// balancers know which comets run, and every client is [Client.Ready]. It does not wait for a network fault to be noticed.
func (c *Cloud) Settle() time.Duration {
	c.Helper()
	return c.await(func() string {
		for _, k := range c.Comets {
			if what := k.unsettled(); what != "" {
				return what
			}
		}
		for _, b := range c.Balancers {
			if what := b.unsettled(); what != "" {
				return what
			}
		}
		if i := slices.IndexFunc(c.Clients, func(k *Client) bool { return !k.Ready() }); i >= 0 {
			return c.Clients[i].Name() + " is connected and subscribed"
		}
		return ""
	})
}

// end stops everything, clients first.
func (c *Cloud) end() {
	failed := c.Failed()
	if failed {
		c.printLog() // before the shutdown fills it
	}
	c.Network.Heal()
	for _, r := range c.runs {
		if r.running() {
			r.checkConsistency(r.parts[1:])
		}
	}
	var stopping sync.WaitGroup
	for _, k := range c.Clients {
		stopping.Go(k.Stop)
	}
	stopping.Wait()
	for _, r := range c.runs {
		r.cancel(nil)
	}
	for _, r := range c.runs {
		<-r.ended
	}
	time.Sleep(time.Minute) // fasthttp's workers sleep out their last period
	for _, r := range c.runs {
		r.checkConsistency(r.parts)
	}
	if c.Failed() && !failed {
		c.printLog()
	}
}

// printedLines is how much of the log a failed test prints.
const printedLines = 300

func (c *Cloud) printLog() {
	var text strings.Builder
	all := c.Logs.All()
	for _, e := range all[max(0, len(all)-printedLines):] {
		fmt.Fprintf(&text, "\n%8.3f %s %s: %s", e.Time.Sub(c.began).Seconds(), e.Level, e.LoggerName, e.Message)
		if len(e.Context) > 0 {
			fmt.Fprint(&text, " ", strings.TrimPrefix(fmt.Sprint(e.ContextMap()), "map"))
		}
	}
	c.Log("the end of the log:", text.String())
}

func (c *Cloud) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}
