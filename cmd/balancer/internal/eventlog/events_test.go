package eventlog

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/zap"
)

// logOf turns lines such as "warn: comet down | comet=a tag=1" into a log, newest line first. The lines are a second
// apart, and the line "later" lets an hour pass.
func logOf(script []string) []Line {
	var lines []Line
	now := time.Now()
	for _, text := range script {
		now = now.Add(time.Second)
		if text == "later" {
			now = now.Add(time.Hour)
			continue
		}
		line := Line{Time: now, Level: "info", Fields: map[string]any{}}
		if rest, ok := strings.CutPrefix(text, "warn: "); ok {
			line.Level = "warn"
			text = rest
		}
		message, fields, _ := strings.Cut(text, " | ")
		line.Message = message
		for field := range strings.FieldsSeq(fields) {
			key, value, _ := strings.Cut(field, "=")
			line.Fields[key] = value
			if n, err := strconv.ParseInt(value, 10, 64); err == nil {
				line.Fields[key] = n
			} else if value == "true" {
				line.Fields[key] = true
			}
		}
		line.Why = explainEvent(line.text("reason"), nil)
		lines = append(lines, line)
	}
	slices.Reverse(lines)
	return lines
}

func sentencesOf(event Line) string { return strings.TrimSpace(event.Summary + " " + event.Details) }

func TestOneEventForEachChange(t *testing.T) {
	t.Parallel()
	const (
		found      = "comet found | comet=a tag=old"
		healthy    = "comet healthy | comet=a tag=old from=unknown reason=answers"
		suspect    = "comet suspect | comet=a tag=old from=healthy reason=check_failed"
		down       = "warn: comet down | comet=a tag=old from=suspect reason=connection_refused"
		goodbye    = "comet draining | comet=a tag=old from=healthy reason=goodbye"
		left       = "comet gone | comet=a tag=old from=draining reason=left"
		foundNew   = "comet found | comet=a tag=new"
		healthyNew = "comet healthy | comet=a tag=new from=unknown reason=answers"
		drain      = "comet draining | comet=a tag=old from=healthy reason=drained_by_admin"
		moving     = "draining | comet=a polls=4 tunnels=10 per_second=500 within=1m0s"
		keeping    = "draining | comet=a polls=4 tunnels=10 per_second=500 within=1m0s keep=true"
		drained    = "drained | comet=a polls=4 tunnels=10 forced=0 denied=0 after=2.033s"
		undrain    = "comet healthy | comet=a tag=old from=draining reason=undrained"

		joinedEvent    = "a has joined and is healthy."
		restartedEvent = "a has restarted and is healthy."
		downEvent      = "a is down. Nothing listens at its address."
		movingEvent    = "a is draining. An operator has drained it. The balancer has 60 s to move 14 clients."
		keepingEvent   = "a is draining. An operator has drained it. It gets no new users, and keeps its present ones."
		drainedEvent   = "a is drained. An operator has drained it. The balancer moved 14 clients in 2 s."
	)
	for name, c := range map[string]struct{ log, want []string }{
		"join":              {[]string{found, healthy}, []string{joinedEvent}},
		"two join together": {[]string{found, "comet found | comet=b tag=b", healthy}, []string{"b has joined.", joinedEvent}},
		"join while down": {
			[]string{found, "warn: comet down | comet=a tag=old from=unknown reason=connection_refused"},
			[]string{"a has joined, but is down. Nothing listens at its address."},
		},
		"a listed server gossips": {
			[]string{"comet gone | comet=http://10.0.0.1:80 reason=inherited by=a", found},
			[]string{"a has joined. It replaces 10.0.0.1:80, which had the same address."},
		},
		"kill":            {[]string{suspect, down}, []string{downEvent}},
		"long suspicion":  {[]string{suspect, "later", down}, []string{"a is suspect. A health check has failed.", downEvent}},
		"a warning stays": {[]string{"warn: " + suspect, down}, []string{"a is suspect. A health check has failed.", downEvent}},
		"outdone": {
			[]string{"warn: comet outdone | comet=a reason=check_failed"},
			[]string{"a is outdone by another server. A health check has failed. Some of its users may now go to other servers, and lose their logins."},
		},
		"recovery": {
			[]string{down, "comet healthy | comet=a tag=old from=down reason=answers"},
			[]string{downEvent, "a is healthy again. It passes its health checks."},
		},
		"restart after a kill": {
			[]string{down, "comet gone | comet=a tag=old reason=inherited by=a", foundNew, healthyNew},
			[]string{downEvent, restartedEvent},
		},
		"restart at once": {
			[]string{foundNew, "comet gone | comet=a tag=old from=healthy reason=replaced", healthyNew},
			[]string{restartedEvent},
		},
		"restart at another address": {
			[]string{"comet gone | comet=a tag=old from=down reason=superseded", foundNew, healthyNew},
			[]string{restartedEvent},
		},
		"the old process outlives the restart": {
			[]string{"comet draining | comet=a tag=old from=healthy reason=superseded", foundNew, healthyNew, left},
			[]string{restartedEvent, "The previous process of a has shut down."},
		},
		"restart while drained": {
			[]string{left, foundNew, "draining | comet=a", "drained | comet=a"},
			[]string{"a has shut down.", "a has restarted, but is still drained. It gets no new users until its drain is undone."},
		},
		"a listed server restarts while drained": {
			[]string{"comet draining | comet=a from=down reason=answers", "draining | comet=a", "drained | comet=a"},
			[]string{"a responds again, and is still draining. It passes its health checks. It has no clients to move."},
		},
		"shutdown begins": {[]string{goodbye}, []string{"a is shutting down."}},
		"shutdown":        {[]string{goodbye, left}, []string{"a has shut down."}},
		"drain begins":    {[]string{drain, moving}, []string{movingEvent}},
		"drain":           {[]string{drain, moving, drained, drained}, []string{drainedEvent}},
		"drain with losses": {
			[]string{"drained | comet=a polls=2 tunnels=0 forced=1 denied=2 after=10m0s"},
			[]string{"a is drained. The balancer moved 2 clients in 10 min. 1 client had to be cut off, and may have missed a message. " +
				"The other servers denied 2 clients a new session."},
		},
		"undrain": {
			[]string{drain, moving, drained, undrain, "draining ended | comet=a polls=4 tunnels=10 state=healthy"},
			[]string{drainedEvent, "a is back in service. Its drain has ended. The drain had moved 14 clients."},
		},
		"keep, then move": {
			[]string{drain, keeping, "draining ended | comet=a state=draining", moving},
			[]string{keepingEvent, "a is draining. The balancer has 60 s to move 14 clients."},
		},
		"keep until nobody is left": {
			[]string{drain, keeping, "drained | comet=a"},
			[]string{"a is draining, and has no clients connected. An operator has drained it. It gets no new users, but its present ones can return."},
		},
		"paused drain": {
			[]string{drain, moving, "warn: drain paused | comet=a reason=some_reason", "drain resumed | comet=a"},
			[]string{movingEvent, "The drain of a is paused. Some reason.", "The drain of a has resumed."},
		},
		"removal from the list": {
			[]string{
				"comet draining | comet=http://a name=java-1 reason=unlisted", "draining | comet=http://a", "drained | comet=http://a",
				"comet gone | comet=http://a name=java-1 reason=unlisted",
			},
			[]string{"java-1 has been removed. It is no longer listed."},
		},
		"rebalancing": {
			[]string{"rebalancing | clients=9", "rebalancing | clients=1", "rebalanced | moved=10 denied=0", "rebalancing | clients=1 automatic=true"},
			[]string{"The load has been rebalanced. The balancer moved 10 clients.", "The load is being rebalanced automatically. The balancer is moving 1 client."},
		},
	} {
		var got []string
		for _, event := range slices.Backward(Events(logOf(c.log), nil)) {
			got = append(got, sentencesOf(event))
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s:\n got %q\nwant %q", name, got, c.want)
		}
	}
}

// Scripts read the released fields of an event, which are those of one log line.
func TestEventKeepsTheFieldsOfItsLine(t *testing.T) {
	t.Parallel()
	lines := logOf([]string{"comet suspect | comet=a", "warn: comet down | comet=a reason=unreachable"})
	lines[0].Time = time.Time{}
	got, err := json.Marshal(Events(lines, map[string]string{"a": "comet-1"}))
	want := `[{"time":"0001-01-01T00:00:00Z","level":"warn","message":"comet down","fields":{"comet":"a","reason":"unreachable"},` +
		`"why":"It cannot be reached.","summary":"comet-1 is down.","details":"It cannot be reached."}]`
	if err != nil || string(got) != want {
		t.Errorf("got %s, %v, want %s", got, err, want)
	}
}

func TestOtherLinesKeepTheirDetails(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		message string
		fields  []zap.Field
		want    string
	}{
		{
			"access log write failed", []zap.Field{zap.String("file", "a.log"), zap.Error(errors.New("the disk is full"))},
			"Access log write failed. The disk is full. File: a.log.",
		},
		{
			"gossip restart failed; retrying", []zap.Field{zap.Error(fmt.Errorf("listen :7946: %w", syscall.EMFILE))},
			"Gossip restart failed; retrying. This balancer has too many open files. Error: listen :7946: too many open files.",
		},
		{
			"comet denies many handshakes", []zap.Field{zap.String("comet", "a"), zap.Int("denied", 40), zap.Int("left_out", 0)},
			"a denies many handshakes. Denied: 40. Left out: 0.",
		},
		{
			"possible misconfiguration", []zap.Field{zap.String("comet", "http://a"), zap.Error(errors.New("its path is wrong"))},
			"a: Possible misconfiguration. Its path is wrong.",
		},
		{"reload failed", []zap.Field{zap.Strings("mistakes", []string{"one", "two"})}, "Reload failed. Mistakes: one; two."},
		{
			"panic in a handler", []zap.Field{zap.Any("panic", "oops"), zap.ByteString("stack", []byte("goroutine 1\n"))},
			"Panic in a handler. Panic: oops. The log has the stack trace.",
		},
		{
			"settings were read again", []zap.Field{zap.Strings("applied", nil), zap.Strings("need_restart", []string{"listen"})},
			"The settings have been reloaded. These changes need a restart: listen.",
		},
	} {
		lines := New(1)
		zap.New(lines.Core()).Warn(c.message, c.fields...)
		events := Events(lines.List(), nil)
		if len(events) != 1 || sentencesOf(events[0]) != c.want {
			t.Errorf("got %+v, want %q", events, c.want)
		}
	}
}
