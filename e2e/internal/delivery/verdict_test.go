package delivery

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// replay returns a reader that has got the numbers in script. A bar is a handshake, and a tilde gives up a connection.
func replay(t *testing.T, polls bool, script string) *Reader {
	r := &Reader{Name: "reader", Polls: polls}
	r.BeginSession()
	for word := range strings.FieldsSeq(script) {
		switch word {
		case "|":
			r.BeginSession()
		case "~":
			r.AllowAnyOrder()
		default:
			n, err := strconv.Atoi(word)
			if err != nil {
				t.Fatal(err)
			}
			r.Hear([]byte(Message{By: "a", N: n}.String()))
		}
	}
	return r
}

// summarize names the numbers in each list of a verdict that is not empty.
func summarize(v Verdict) string {
	var words []string
	add := func(name string, messages []Message) {
		for _, m := range messages {
			words = append(words, fmt.Sprint(name, m.N))
		}
	}
	add("duplicated:", v.Duplicated)
	add("late:", v.OutOfOrder)
	add("missed:", v.Missed)
	add("lost:", v.Lost)
	add("awaited:", v.Awaited)
	return strings.Join(words, " ")
}

func TestVerdict(t *testing.T) {
	t.Parallel()
	confirmed := Series{By: "a", Confirmed: []int{1, 2, 3, 5}} // The outcome of 4 is unknown.
	for _, c := range []struct {
		script, want            string
		polls                   bool
		keepsRule, hasContinued bool
	}{
		{script: "1 2 3 5", keepsRule: true, hasContinued: true},
		{script: "1 2 3 4 5", keepsRule: true, hasContinued: true},
		{script: "1 2", want: "awaited:3 awaited:5", keepsRule: true, hasContinued: true},
		{script: "2 3 5", want: "missed:1", keepsRule: true},
		{script: "1 2 | 3 5", keepsRule: true},
		{script: "1 | 5", want: "missed:2 missed:3", keepsRule: true},
		{script: "1 3 5", want: "missed:2 lost:2"},
		{script: "1 | 2 5", want: "missed:3 lost:3"},
		{script: "1 2 2 3 5", want: "duplicated:2"},
		{script: "1 2 | 2 3 5", want: "duplicated:2"},
		{script: "1 3 2 5", want: "late:2"},
		{script: "1 3 2 5", polls: true, want: "late:2"},
		{script: "1 | 3 2 5", want: "late:2"},
		{script: "1 | 3 2 5", polls: true, keepsRule: true},
		{script: "1 3 | 2 5", polls: true, want: "late:2"},
		{script: "1 ~ 3 | 2 5", keepsRule: true},
		{script: "1 ~ 2 2 3 5", want: "duplicated:2"},
	} {
		v := replay(t, c.polls, c.script).Judge(confirmed)
		keepsRule, hasContinued := v.Err() == nil, v.ErrUnlessContinued() == nil
		if got := summarize(v); got != c.want || keepsRule != c.keepsRule || hasContinued != c.hasContinued {
			t.Errorf("got %q, the rule kept: %t, continued: %t; want %+v", got, keepsRule, hasContinued, c)
		}
	}
}

func TestOnlyTheFirstMessagesOfASessionMayCross(t *testing.T) {
	t.Parallel()
	script := "|"
	for n := 1; n <= crossing; n++ {
		script += fmt.Sprint(" ", n)
	}
	script += fmt.Sprint(" ", crossing+2, " ", crossing+1)
	if got, want := summarize(replay(t, true, script).Judge()), fmt.Sprint("late:", crossing+1); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAwaitWaitsForWhatIsStillOnItsWay(t *testing.T) {
	t.Parallel()
	for script, late := range map[string]int{"1": 2, "~ 2": 1} {
		t.Run(script, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				r := replay(t, false, script)
				time.AfterFunc(time.Second, func() { r.Hear([]byte(Message{By: "a", N: late}.String())) })
				if got := summarize(r.Await(t, Series{By: "a", Confirmed: []int{1, 2}})); got != "" {
					t.Errorf("got the verdict %q, want nothing to be absent", got)
				}
			})
		})
	}
}
