package main

import (
	"encoding/json"
	"io/fs"
	"maps"
	"regexp"
	"testing"
	"time"

	dto "github.com/prometheus/client_model/go"
	"google.golang.org/protobuf/proto"

	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/cmd/balancer/internal/history"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestObserver(t *testing.T) {
	label := func(name, value string) *dto.LabelPair { return &dto.LabelPair{Name: &name, Value: &value} }
	metrics := func(requests, timed, seconds float64) []*dto.MetricFamily {
		return []*dto.MetricFamily{
			{Name: proto.String("halley_balancer_requests_total"), Metric: []*dto.Metric{
				{Label: []*dto.LabelPair{label("comet", "a"), label("status", "2xx")}, Counter: &dto.Counter{Value: &requests}},
				{Label: []*dto.LabelPair{label("comet", "a"), label("status", "4xx")}, Counter: &dto.Counter{Value: proto.Float64(10)}},
			}},
			{Name: proto.String("halley_balancer_request_seconds"), Metric: []*dto.Metric{
				{Label: []*dto.LabelPair{label("comet", "a"), label("kind", "message")}, Histogram: &dto.Histogram{SampleCount: proto.Uint64(uint64(timed)), SampleSum: &seconds}},
				{Label: []*dto.LabelPair{label("comet", "a"), label("kind", "page")}, Histogram: &dto.Histogram{SampleCount: proto.Uint64(1e6), SampleSum: proto.Float64(1e6)}},
			}},
			{Name: proto.String("halley_balancer_tunnel_messages_total"), Metric: []*dto.Metric{
				{Label: []*dto.LabelPair{label("comet", "a")}, Counter: &dto.Counter{Value: proto.Float64(3 * requests)}},
			}},
			{Name: proto.String("halley_balancer_connections"), Metric: []*dto.Metric{{Gauge: &dto.Gauge{Value: proto.Float64(7)}}}},
		}
	}
	o := &observer{history: history.New(5, 7)}
	begin := time.Now()
	o.addSample(metrics(100, 10, 1), 3, begin)
	o.addSample(metrics(150, 30, 1.1), 4, begin.Add(5*time.Second))
	text, err := json.Marshal(o.history.Series())
	want := `[{"what":"answer","of":"a","values":[5.000000000000004]},{"what":"clients","values":[7]},` +
		`{"what":"messages","values":[30]},{"what":"messages","of":"a","values":[30]},` +
		`{"what":"requests","values":[10]},{"what":"requests","of":"a","values":[10]},{"what":"sessions","values":[4]}]`
	if err != nil || string(text) != want {
		t.Errorf("%s, %v", text, err)
	}
}

// The rates of all comets are summed. A comet whose counters were reset has the rate 0, not a negative one.
func TestObserverOfSeveralComets(t *testing.T) {
	counted := func(values map[string]float64) (all []*dto.MetricFamily) {
		for _, name := range []string{"halley_balancer_requests_total", "halley_balancer_tunnel_messages_total"} {
			f := &dto.MetricFamily{Name: proto.String(name)}
			for comet, n := range values {
				f.Metric = append(f.Metric, &dto.Metric{Label: []*dto.LabelPair{{Name: proto.String("comet"), Value: &comet}}, Counter: &dto.Counter{Value: &n}})
			}
			all = append(all, f)
		}
		return all
	}
	o := &observer{history: history.New(5, 20)}
	begin := time.Now()
	sample := func(after time.Duration, values map[string]float64) map[string]float64 {
		o.addSample(counted(values), 0, begin.Add(after))
		last := map[string]float64{}
		for _, s := range o.history.Series() {
			last[s.What+" "+s.Of] = s.Values[len(s.Values)-1]
		}
		return last
	}
	sample(0, map[string]float64{"a": 100, "b": 100, "c": 100})
	some := sample(5*time.Second, map[string]float64{"a": 150, "b": 110, "c": 40})
	if again := sample(5*time.Second, map[string]float64{"a": 200}); !maps.Equal(again, some) {
		t.Errorf("a clock that stands still makes rates of its own: %v", again)
	}
	none := sample(10*time.Second, nil)
	for _, what := range []string{"requests ", "messages "} {
		if some[what] != 12 || some[what+"a"] != 10 || some[what+"b"] != 2 || some[what+"c"] != 0 {
			t.Errorf("%s: %v", what, some)
		}
		if n, shown := none[what]; !shown || n != 0 {
			t.Errorf("%s without comets: %v", what, none)
		}
	}
}

// The sessions of a comet that is down are not counted.
func TestObserverCountsSessionsThatLive(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		mute := muteServer(t)
		c := newDemoFleet(t, "", cluster.Node{Name: "a", Tag: "a0000000", URL: fakeComet(t), Load: 5}, cluster.Node{Name: "b", Tag: "b0000000", URL: mute, Load: 70})
		c.awaitStates(t, "healthy", "down")
		if n := newObserver(c.balancer, &containerNames{}, nil, nil).countSessions(); n != 5 {
			t.Errorf("%v sessions", n)
		}
	})
}

// A proxy may serve the page under a prefix, so nothing may be asked for from the root.
func TestPageHasOnlyRelativeURLs(t *testing.T) {
	t.Parallel()
	absolute := regexp.MustCompile("(src|href)=\"/.*|fetch\\(([^`]|`[^.]).*")
	for _, name := range []string{"index.html", "page.js", "summary.js"} {
		text, err := fs.ReadFile(adminPage(), name)
		if err != nil {
			t.Fatal(err)
		}
		if found := absolute.Find(text); found != nil {
			t.Errorf("%s: %s", name, found)
		}
	}
}
