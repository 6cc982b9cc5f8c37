//go:build full

package jetstream

import (
	"crypto/rand"
	"fmt"
	"testing"
	"time"

	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/store/engine"
	"github.com/halleycomet/halley/internal/test/storetest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestConformanceOfThreeNodes(t *testing.T) {
	t.Parallel()
	var nodes, addrs []string
	for i := range 3 {
		nodes, addrs = append(nodes, fmt.Sprintf("n%d=%s", i, testenv.Addr(t))), append(addrs, testenv.Addr(t))
	}
	for i, addr := range addrs {
		startEngine(t, engine.Config{Dir: t.TempDir(), Listen: addr, Name: fmt.Sprint("n", i), Nodes: nodes, Secrets: secrets})
	}
	// With the shorter age, all records are so near their end that they are read without a filter.
	for _, age := range []time.Duration{time.Hour, clockSlack} {
		config := func(*testing.T) Config {
			cfg, name := remote(), rand.Text()
			for _, addr := range addrs {
				cfg.URLs = append(cfg.URLs, "nats://"+addr+"/"+name)
			}
			cfg.MaxAge = age
			return cfg
		}
		t.Run(age.String(), func(t *testing.T) { conform(t, config) })
		s := open(t, config(t))
		storetest.Span(t, s)
		if n := alter(t, s, func(*js.StreamConfig) {}).CachedInfo().Config.Replicas; n != 3 {
			t.Errorf("%d replicas", n)
		}
	}
}
