package comet

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	dto "github.com/prometheus/client_model/go"

	"github.com/halleycomet/halley/internal/sessionnote"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestMetrics(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		a := f.unconnected("/b")
		f.connected("/b")
		publish(f, a, "/b", 1)
		f.post(a, `[{"channel":"/b/*","clientId":"%","data":1},{"channel":"/b","clientId":"x","data":1}]`)
		f.post(a, connectBody)
		f.held(a, connectBody)
		f.waitHeld(a)
		f.ws().shake()
		f.request("PUT", "/cometd", "x")
		registry := prometheus.NewPedanticRegistry()
		if err := registry.Register(f.Collector()); err != nil {
			t.Fatal(err)
		}
		untimed := prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
			all, err := registry.Gather()
			return slices.DeleteFunc(all, func(f *dto.MetricFamily) bool { return f.GetType() == dto.MetricType_HISTOGRAM }), err
		})
		err := testutil.GatherAndCompare(untimed, strings.NewReader(`
# HELP halley_comet_connects_total /meta/connect messages accepted.
# TYPE halley_comet_connects_total counter
halley_comet_connects_total 4
# HELP halley_comet_deliveries_total Copies of messages put into the queues of sessions.
# TYPE halley_comet_deliveries_total counter
halley_comet_deliveries_total 2
# HELP halley_comet_errors_total Unsuccessful replies, by error.
# TYPE halley_comet_errors_total counter
halley_comet_errors_total{error="402::session_unknown"} 1
halley_comet_errors_total{error="405::channel_invalid"} 1
# HELP halley_comet_handshakes_total Handshakes accepted.
# TYPE halley_comet_handshakes_total counter
halley_comet_handshakes_total 3
# HELP halley_comet_held_polls /meta/connect requests held over HTTP.
# TYPE halley_comet_held_polls gauge
halley_comet_held_polls 1
# HELP halley_comet_panics_total Internal errors that ended one request or connection.
# TYPE halley_comet_panics_total counter
halley_comet_panics_total 0
# HELP halley_comet_publishes_total Messages accepted from clients on broadcast and service channels.
# TYPE halley_comet_publishes_total counter
halley_comet_publishes_total 1
# HELP halley_comet_queue_bytes Size of these messages in bytes. A message counts once for each session.
# TYPE halley_comet_queue_bytes gauge
halley_comet_queue_bytes 25
# HELP halley_comet_queue_messages Messages that wait for delivery or acknowledgement.
# TYPE halley_comet_queue_messages gauge
halley_comet_queue_messages 1
# HELP halley_comet_refused_total Requests and frames refused, by reason.
# TYPE halley_comet_refused_total counter
halley_comet_refused_total{reason="method"} 1
# HELP halley_comet_sessions Client sessions. Other comets are not counted.
# TYPE halley_comet_sessions gauge
halley_comet_sessions 3
# HELP halley_comet_sessions_by_transport Client sessions, by the transport of their last handshake or connect.
# TYPE halley_comet_sessions_by_transport gauge
halley_comet_sessions_by_transport{transport="callback-polling"} 0
halley_comet_sessions_by_transport{transport="long-polling"} 2
halley_comet_sessions_by_transport{transport="websocket"} 1
# HELP halley_comet_websockets Open WebSockets, including those of other comets.
# TYPE halley_comet_websockets gauge
halley_comet_websockets 1
`))
		if err != nil {
			t.Error(err)
		}
	})
}

// firstColumn returns the codes in the first column of the table that follows a text on a page of the reference.
func firstColumn(t *testing.T, page, after string) (codes []string) {
	t.Helper()
	text, err := os.ReadFile("../docs/reference/" + page)
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(text), after)
	_, rest, _ = strings.Cut(rest, "|---|---|\n")
	table, _, _ := strings.Cut(rest, "\n\n")
	for row := range strings.Lines(table) {
		codes = append(codes, strings.FieldsFunc(strings.Split(row, "|")[1], func(r rune) bool { return strings.ContainsRune("`, ", r) })...)
	}
	return codes
}

func TestTablesOfTheManualHaveExactlyTheReasons(t *testing.T) {
	t.Parallel()
	codes := []string{string(dropHeldBytes), string(dropUnreadable)}
	var forUsers []string
	reasons := sessionnote.EndReasons()
	for _, limit := range []dropReason{dropQueueMessages, dropQueueBytes, dropUnackedMessages, dropUnackedBytes, dropTotalBytes} {
		reasons = append(reasons, sessionnote.QueueFull(string(limit)))
	}
	for _, why := range reasons {
		codes, forUsers = append(codes, why.Code), append(forUsers, why.ForUser)
	}
	asSet := func(all []string) string {
		return strings.TrimSpace(strings.Join(slices.Compact(slices.Sorted(slices.Values(all))), " "))
	}
	mustBe(t, asSet(firstColumn(t, "reasons.md", "or end sessions?\n")), asSet(codes))
	mustBe(t, asSet(firstColumn(t, "troubleshooting.md", "`reason` of an ended session")), asSet(forUsers))
}
