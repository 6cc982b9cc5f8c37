//go:build bounds && full

package cluster

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// With real sockets and real time; TestASilentNodeIsNoticed is its virtual twin.
func TestACrashIsNoticedBound(t *testing.T) {
	a := start(t, nil, testConfig("a", "t1"))
	var all []*node
	for _, name := range []string{"b", "c"} {
		cfg := testConfig(name, "t1")
		cfg.Join = []string{a.Addr()}
		all = append(all, start(t, nil, cfg))
	}
	b, c := all[0], all[1]
	allSee(a, b, c)
	began := time.Now()
	b.stop(ErrVanish)
	a.awaitState(b, Failed)
	c.awaitState(b, Failed)
	took := time.Since(began)
	t.Logf("noticed by all after %v", took)
	if bound := testenv.Bound(noticeTime); took > bound {
		t.Errorf("the crash was noticed after %v, the bound is %v", took, bound)
	}
	a.awaitState(c, Up)
}
