package node_test

import (
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func (a *application) countsQuestions(want int) {
	a.t.Helper()
	a.mu.Lock()
	defer a.mu.Unlock()
	if got := len(a.asked); got != want {
		a.t.Errorf("the backend got %d questions, want %d", got, want)
	}
}

// The second answer takes as long as at a backend with one worker, which is more than a question's timeout.
func TestSubscribeDoesNotTimeOutBehindAnEarlierOne(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newSlowApplication(t, 2*time.Second)
		ann := a.login(hello)
		var earlier sync.WaitGroup
		earlier.Go(func() { a.post(ann.subscribe("/rooms/1"), succeeded) })
		time.Sleep(100 * time.Millisecond)
		a.answers(200, isAnn, 4*time.Second)
		a.post(ann.subscribe("/rooms/2"), succeeded)
		earlier.Wait()
		a.countsSubscriptions(ann, 2)
	})
}

func TestWaitingQuestionsOfAnEndedSessionAreNotSent(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newSlowApplication(t, time.Second)
		ann := a.login(hello)
		time.AfterFunc(500*time.Millisecond, func() { a.node.Server().Session(string(ann)).Expire() })
		a.post(ann.subscribeRooms(20))
		time.Sleep(10 * time.Second)
		a.countsQuestions(8) // So many of one user are sent at once.
	})
}

// The tabs share their user's places, so their delayed subscribes wait for longer than a reply could.
func TestDelayedSubscribesDoNotRunOutOfTimeAgain(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newSlowApplication(t, 0)
		tabs := []visit{a.login(hello), a.login(hello), a.login(hello), a.login(hello)}
		a.answers(200, isAnn, 2500*time.Millisecond)
		var all sync.WaitGroup
		for _, tab := range tabs {
			all.Go(func() { a.post(tab.subscribeRooms(20)) })
			all.Go(func() { a.pollFor(tab, time.Minute) })
		}
		all.Wait()
		for _, tab := range tabs {
			a.countsSubscriptions(tab, 20)
		}
		a.countsQuestions(len(tabs)*20 + 8) // Only the questions that were open at the early confirmation are repeated.
	})
}
