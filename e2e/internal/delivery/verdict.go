package delivery

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// Verdict compares what a client has got with what was confirmed.
type Verdict struct {
	Sessions   int
	Duplicated []Message
	OutOfOrder []Message
	// Missed are the confirmed messages that the client lacks, although it has a later one. Lost are those of them
	// that one session has skipped.
	Missed, Lost []Message
	// Awaited are the confirmed messages after the last that the client has.
	Awaited []Message

	reader *Reader
}

// Judge returns the verdict as it stands. Duplicates and order are judged for all publishers, with or without a series.
func (r *Reader) Judge(all ...Series) Verdict {
	sessions, receipts := r.snapshot()
	v := Verdict{Sessions: sessions, reader: r}
	got := map[string]map[int]receipt{} // by publisher and number
	highest := map[string]receipt{}
	for _, one := range receipts {
		before := highest[one.By]
		switch _, isKnown := got[one.By][one.N]; {
		case isKnown:
			v.Duplicated = append(v.Duplicated, one.Message)
			continue
		case one.N > before.N:
			highest[one.By] = one
		case !one.mayFollow(before):
			v.OutOfOrder = append(v.OutOfOrder, one.Message)
		}
		if got[one.By] == nil {
			got[one.By] = map[int]receipt{}
		}
		got[one.By][one.N] = one
	}
	for _, s := range all {
		v.findAbsent(s, got[s.By])
	}
	return v
}

// mayFollow reports whether a message with a higher number may have overtaken this one on another connection.
func (r receipt) mayFollow(higher receipt) bool {
	return r.isUnordered || (r.isEarly && r.session == higher.session)
}

// findAbsent sorts the confirmed messages that are not among got.
func (v *Verdict) findAbsent(s Series, got map[int]receipt) {
	numbers := slices.Sorted(maps.Keys(got))
	for _, n := range s.Confirmed {
		next, isPresent := slices.BinarySearch(numbers, n)
		m := Message{By: s.By, N: n}
		switch {
		case isPresent:
		case next == len(numbers):
			v.Awaited = append(v.Awaited, m)
		default:
			v.Missed = append(v.Missed, m)
			if next > 0 && got[numbers[next-1]].session == got[numbers[next]].session {
				v.Lost = append(v.Lost, m)
			}
		}
	}
}

// Await waits until the client has the last confirmed message of each series, and returns the verdict. If messages may come
// in any order, a client with one session has to get the earlier ones too.
func (r *Reader) Await(tb testing.TB, all ...Series) Verdict {
	tb.Helper()
	lacksLast := func(s Series) bool { return len(s.Confirmed) > 0 && r.Highest(s.By) < slices.Max(s.Confirmed) }
	var v Verdict
	testenv.Until(tb, proc.Patience, r.Name+" has all messages", func() bool {
		if slices.ContainsFunc(all, lacksLast) {
			return false
		}
		v = r.Judge(all...)
		mayStillCome := v.Sessions == 1 && len(v.Missed) > 0 && r.allowsAnyOrder()
		return !mayStillCome
	}, func() string {
		v := r.Judge(all...)
		sessions := fmt.Errorf("sessions: %d", v.Sessions)
		return v.explain(errors.Join(sessions, describe("missed", v.Missed), describe("still to come", v.Awaited))).Error()
	})
	return v
}

// Err returns how the rule was broken, or nil.
func (v Verdict) Err() error { return v.explain(v.violations()) }

// ErrUnlessContinued is [Verdict.Err] for a client that must have had one session, which has missed nothing.
func (v Verdict) ErrUnlessContinued() error {
	err := v.violations()
	if len(v.Missed) > len(v.Lost) {
		err = errors.Join(err, describe("missed", v.Missed))
	}
	if v.Sessions != 1 {
		err = errors.Join(err, fmt.Errorf("sessions: %d, want 1", v.Sessions))
	}
	return v.explain(err)
}

func (v Verdict) violations() error {
	return errors.Join(describe("duplicated", v.Duplicated), describe("out of order", v.OutOfOrder), describe("lost within a session", v.Lost))
}

func describe(what string, messages []Message) error {
	const shown = 5
	if len(messages) == 0 {
		return nil
	}
	return fmt.Errorf("%s: %d, beginning with %v", what, len(messages), messages[:min(len(messages), shown)])
}

// explain adds the client's name and story to an error.
func (v Verdict) explain(err error) error {
	if err == nil {
		return nil
	}
	story := ""
	if v.reader.Story != nil {
		story = v.reader.Story()
	}
	return fmt.Errorf("%s: %w%s", v.reader.Name, err, story)
}
