package seti

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/halleycomet/halley/cluster/oort"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func (s *Seti) ConsistencyCheck() error { return s.consistencyCheck() }

func (s *Seti) AnnounceNow(ctx context.Context) bool { return s.announceNow(ctx) }

func (s *Seti) LimitRemote(bytes int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.remoteLimit = bytes
}

// ForgetAndMeet is what happens when a comet's session here has expired, and it opens a new one.
func (s *Seti) ForgetAndMeet(url string) {
	s.mu.RLock()
	m := oort.Member{URL: url, ID: s.peers[url].id}
	s.mu.RUnlock()
	s.onLeave(m)
	s.onJoin(m)
	s.onSubscribe(m, channelAll)
}

// Resubscribe is what happens when a comet's link subscribes here anew.
func (s *Seti) Resubscribe(url string) {
	s.mu.RLock()
	m := oort.Member{URL: url, ID: s.peers[url].id}
	s.mu.RUnlock()
	s.onSubscribe(m, channelAll)
}

// WithholdLists stops an idle announcer for good. Questions are still answered.
func (s *Seti) WithholdLists() {
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wakeAnnouncer = make(chan struct{}, 1)
}

// HasSentTo reports whether a message to a user has gone to that comet.
func (s *Seti) HasSentTo(url string) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.peers[url].lastMessage.Load() != 0
}

func TestMain(m *testing.M) { testenv.Main(m) }
