package cluster

import (
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestMetricsCountNodesByState(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		net := newNetwork(t)
		a := start(t, net, testConfig("a", "t1"))
		join := func(name string) *node {
			cfg := testConfig(name, "t1")
			cfg.Join = []string{a.Addr()}
			return start(t, net, cfg)
		}
		stays, leaves, crashes := join("b"), join("c"), join("d")
		allSee(a, stays, leaves, crashes)
		leaves.end()
		crashes.crash()
		a.awaitState(leaves, Left)
		a.awaitState(crashes, Failed)
		const want = `# HELP halley_cluster_nodes Known nodes, by state. A restarted node counts as a new one, and nodes that are gone are remembered for a while.
# TYPE halley_cluster_nodes gauge
halley_cluster_nodes{state="failed"} 1
halley_cluster_nodes{state="leaving"} 0
halley_cluster_nodes{state="left"} 1
halley_cluster_nodes{state="up"} 2
`
		if err := testutil.CollectAndCompare(a.Collector(), strings.NewReader(want), "halley_cluster_nodes"); err != nil {
			t.Error(err)
		}
	})
}

func TestAlone(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		net := newNetwork(t)
		want := func(n *node, value string) {
			t.Helper()
			text := "# HELP halley_cluster_alone 1 while this node has a join list and knows no other live node, else 0.\n" +
				"# TYPE halley_cluster_alone gauge\nhalley_cluster_alone " + value + "\n"
			if err := testutil.CollectAndCompare(n.Collector(), strings.NewReader(text), "halley_cluster_alone"); err != nil {
				t.Error(err)
			}
		}
		a := start(t, net, testConfig("a", "t1"))
		want(a, "0") // it was not told to join
		cfg := testConfig("b", "t1")
		cfg.Join = []string{a.Addr()}
		b := start(t, net, cfg)
		allSee(a, b)
		want(b, "0")
		a.crash()
		b.awaitState(a, Failed)
		want(b, "1")
	})
}
