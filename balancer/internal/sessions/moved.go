package sessions

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/halleycomet/halley/internal/web/sticky"
)

const (
	// maxGeneration limits a generation to about 50 MB.
	maxGeneration = 1 << 19
	// generationTime outlasts a held poll. A WebSocket needs its entry only to reconnect.
	generationTime = 5 * time.Minute
)

type (
	movedID  [sticky.ClientIDLen]byte
	movedTag [sticky.TagLen]byte
)

// Moved maps the clientIds of moved sessions to the tags of their comets. It is only a cache: the comets can be asked again.
//
// It has two generations. Each use renews an entry, and the older generation is dropped when the newer one is full or has become old.
// The zero value is empty.
type Moved struct {
	isUsed atomic.Bool // spares the lock while no session has moved

	mu sync.Mutex
	// Guarded by mu.
	newer, older map[movedID]movedTag
	began        time.Time // of the newer generation
}

// Remember records the comet of a session. It ignores a clientId or a tag that no comet can have made.
func (t *Moved) Remember(clientID string, comet sticky.Tag) {
	if len(clientID) != sticky.ClientIDLen || !comet.Valid() {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.addLocked(movedID([]byte(clientID)), movedTag([]byte(comet)))
}

func (t *Moved) addLocked(k movedID, v movedTag) {
	if len(t.newer) >= maxGeneration {
		t.beginGenerationLocked(time.Now())
	}
	if t.newer == nil {
		t.newer = map[movedID]movedTag{}
	}
	t.newer[k] = v
	delete(t.older, k)
	t.isUsed.Store(true)
}

// Find returns the tag of a session's comet, if the session is known to have moved.
func (t *Moved) Find(clientID string) (comet [sticky.TagLen]byte, ok bool) {
	if !t.isUsed.Load() || len(clientID) != sticky.ClientIDLen {
		return comet, false
	}
	k := movedID([]byte(clientID))
	t.mu.Lock()
	defer t.mu.Unlock()
	if v, ok := t.newer[k]; ok {
		return v, true
	}
	v, ok := t.older[k]
	if ok {
		t.addLocked(k, v)
	}
	return v, ok
}

// Sweep forgets the sessions that have not been asked for in a while. Call it now and then.
func (t *Moved) Sweep(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if now.Sub(t.began) >= generationTime {
		t.beginGenerationLocked(now)
		t.isUsed.Store(len(t.older) > 0)
	}
}

func (t *Moved) beginGenerationLocked(now time.Time) {
	t.older = t.newer
	t.newer = nil
	t.began = now
}
