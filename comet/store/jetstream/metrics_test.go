package jetstream

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/test/storetest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// gatherGauges returns the store's gauges once it answers.
func gatherGauges(t *testing.T, s *Store) map[string]float64 {
	t.Helper()
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(s)
	values := map[string]float64{}
	testenv.Until(t, storetest.Patience, "the log's gauges", func() bool {
		families, err := registry.Gather()
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range families {
			values[strings.TrimPrefix(f.GetName(), "halley_comet_store_")] = f.GetMetric()[0].GetGauge().GetValue()
		}
		return values["max_bytes"] > 0
	})
	return values
}

func TestMetricsSayHowFarTheLogReaches(t *testing.T) {
	t.Parallel()
	cfg := embedded(t)
	cfg.MaxBytes = 1 << 20
	s := open(t, cfg)
	if g := gatherGauges(t, s); g["bytes"] != 0 || g["age_seconds"] != 0 || g["max_bytes"] != 1<<20 || g["max_age_seconds"] != 86400 ||
		g["nodes_missing"] != 0 || g["halley_store_ready"] != 1 {
		t.Errorf("an empty log: %v", g)
	}

	// Ten fit, so the third of twelve is the oldest.
	record := store.Record{Channel: "/a", Message: []byte(`{"data":"` + strings.Repeat("x", 100_000) + `"}`)}
	var begun [12]time.Time
	for i := range begun {
		begun[i] = time.Now()
		if _, err := s.Append(t.Context(), strconv.Itoa(i), record); err != nil {
			t.Fatal(err)
		}
	}
	least := time.Since(begun[4]).Seconds()
	g := gatherGauges(t, s)
	most := time.Since(begun[1]).Seconds()
	if g["bytes"] < 1e6 || g["bytes"] > 1<<20 || g["age_seconds"] < least || g["age_seconds"] > most {
		t.Errorf("a full log: %v, want an age from %v to %v", g, least, most)
	}
}
