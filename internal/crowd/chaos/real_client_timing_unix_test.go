//go:build unix

package chaos

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// These are parts of the first and the last message of runScripts.
const firstMark, lastMark = "-0-0-", "-0-199-"

func printsAll(line string) string { return line }
func printsNothing(string) string  { return "" }

// pausesAt prints all lines, but waits before the one that contains a text.
func pausesAt(text string, pause time.Duration) script {
	return func(line string) string {
		if strings.Contains(line, text) {
			time.Sleep(pause)
		}
		return line
	}
}

// slowsDown prints the probes and the first message. It then takes 100 ms for each line, and prints what choose returns.
func slowsDown(choose func(first, line string) string) script {
	var first string
	return func(line string) string {
		if first != "" {
			time.Sleep(100 * time.Millisecond)
			return choose(first, line)
		}
		if strings.Contains(line, firstMark) {
			first = line
		}
		return line
	}
}

// printsPairs keeps every other line back until the next one comes.
func printsPairs() script {
	var kept string
	return func(line string) string {
		if kept == "" {
			kept = line
			return ""
		}
		pair := kept + line
		kept = ""
		return pair
	}
}

func TestRealClientIsJudgedAtTheEnd(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		client  script
		failure string
	}{
		"works":                     {printsAll, ""},
		"catches up within --grace": {pausesAt(firstMark, 6*time.Second), ""},
		"goes deaf":                 {slowsDown(func(_, _ string) string { return "" }), "check that it subscribes again"},
		"repeats an old message":    {slowsDown(func(first, _ string) string { return first }), "check that it subscribes again"},
		"is too slow":               {slowsDown(func(_, line string) string { return line }), "still printing older ones"},
	} {
		t.Run(name, func(t *testing.T) {
			r := runScripts(t, printsAll, printsAll, c.client)
			got := r.RealClients[1].Failure
			isNamed := strings.Contains(fmt.Sprint(r.Verdict(nil)), "real client 2")
			if !strings.Contains(got, c.failure) || isNamed != (c.failure != "") || r.Stalled != 0 {
				t.Errorf("got %q, in the verdict: %v, and %d stalled imitations; want %q", got, isNamed, r.Stalled, c.failure)
			}
		})
	}
}

func TestRunStartsOnlyIfAllRealClientsWork(t *testing.T) {
	t.Parallel()
	cutsShort := func(line string) string { return strings.Fields(line)[1][:25] + "\n" }
	for name, c := range map[string]struct {
		clients         []script
		want            string
		doubtsPublisher bool
	}{
		"is deaf":        {[]script{printsAll, printsNothing}, "real client 2 printed no message within 5s", false},
		"buffers pairs":  {[]script{printsAll, printsPairs()}, "real client 2 did not print its first messages one by one", false},
		"cuts them":      {[]script{printsAll, cutsShort}, "real client 2 printed no message", false},
		"nobody has any": {[]script{printsNothing}, "real client 1 printed no message", true},
	} {
		t.Run(name, func(t *testing.T) {
			r := runScripts(t, printsAll, c.clients...)
			got := fmt.Sprint(r.Verdict(nil))
			if !strings.HasPrefix(got, c.want) || strings.Contains(got, "--publish-with") != c.doubtsPublisher || r.Total.Published > 0 {
				t.Errorf("got %q after %d messages, want %q after none, and a doubt about the publisher: %v", got, r.Total.Published, c.want, c.doubtsPublisher)
			}
		})
	}
}

func TestRealClientHasTheTimeOfLateForItsLastMessage(t *testing.T) {
	t.Parallel()
	for pause, isMissed := range map[time.Duration]bool{1900 * time.Millisecond: false, 2100 * time.Millisecond: true} {
		r := runScripts(t, printsAll, printsAll, pausesAt(lastMark, pause))
		if (r.Total.Missed > 0) != isMissed {
			t.Errorf("after a pause of %v, got %+v, want the message missed: %v", pause, r.Total.Deliveries, isMissed)
		}
	}
}

func TestOnlyAPublisherThatHasFallenBehindIsNamed(t *testing.T) {
	t.Parallel()
	for at, want := range map[string]bool{lastMark: true, endOfInput: false} {
		r := runScripts(t, pausesAt(at, 4*time.Second), printsAll)
		for _, got := range []string{r.headline(), r.Tool.Bottleneck, fmt.Sprint(r.Verdict(mustExpect(t, "silence<0s")))} {
			if strings.Contains(got, "command of --publish-with fell behind") != want {
				t.Errorf("with a pause at %q, got %q, want the command named: %v", at, got, want)
			}
		}
	}
}
