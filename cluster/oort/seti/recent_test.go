package seti

import (
	"strconv"
	"testing"
)

func TestRecentKeepsTheLastEventsOfAUser(t *testing.T) {
	t.Parallel()
	var recent recentEvents
	for i := range 20 {
		recent.add("ann", Event{Reason: strconv.Itoa(i)})
	}
	got := recent.of("ann")
	if len(got) != 8 || got[0].Reason != "12" || got[7].Reason != "19" {
		t.Errorf("got %+v, want the events 12 to 19", got)
	}
}

func TestRecentForgetsTheOldestUsers(t *testing.T) {
	t.Parallel()
	var recent recentEvents
	const users = 5 * usersPerGeneration
	for i := range users {
		recent.add(strconv.Itoa(i), Event{})
		if i%1000 == 0 {
			recent.add("regular", Event{})
		}
	}
	if got, want := len(recent.current)+len(recent.previous), 2*usersPerGeneration; got > want {
		t.Errorf("got %d users, want at most %d", got, want)
	}
	if got := recent.of(strconv.Itoa(users - usersPerGeneration + 10)); len(got) != 1 {
		t.Errorf("got %+v for one of the last users, want one event", got)
	}
	if got := recent.of("regular"); len(got) != 1 || got[0].Count != users/1000 {
		t.Errorf("got %+v for a user who keeps coming, want one event with the count %d", got, users/1000)
	}
}
