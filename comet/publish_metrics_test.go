package comet_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

func TestPublishIsTimedOnce(t *testing.T) {
	overBoth(t, func(w *world, socket bool) {
		a := w.comet()
		for range 3 {
			w.user().join(a, socket, "/plain", "/d/x")
		}
		u := w.user().join(a, socket)
		w.settle()
		publish := func(channel string) { u.send(`{"channel":"` + channel + `","clientId":"%","data":1}`) }
		publish("/plain")
		publish("/d/x")
		w.settle()
		w.equal("deliveries", a.count("deliveries_total"), 6)
		w.equal("observations and their seconds", a.latencies(), "map[durable:1 0 plain:1 0]")

		w.log.SetDown(true)
		publish("/d/x")
		synctest.Wait()
		w.pass(10 * time.Second)
		w.equal("with a store that is silent", a.latencies(), "map[durable:2 8 plain:1 0]")
	})
}

func (r *reader) latencies() map[string]string {
	registry := prometheus.NewRegistry()
	registry.MustRegister(r.Collector())
	families, err := registry.Gather()
	r.w.must(err)
	byKind := map[string]string{}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			if h := m.GetHistogram(); f.GetName() == "halley_comet_publish_seconds" {
				byKind[m.GetLabel()[0].GetValue()] = fmt.Sprint(h.GetSampleCount(), h.GetSampleSum())
			}
		}
	}
	return byKind
}
