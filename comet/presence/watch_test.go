package presence_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestAListThatIsTooLargeWaitsForAChange(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		n := startAlone(t)
		watcher := &tab{LocalSession: n.Server().NewLocalSession(), t: t}
		must(t, watcher.Handshake(`{"`+bayeux.ExtMaxMessageSize+`":500}`))
		var tries atomic.Int32
		watcher.Session().AddExtension(comet.Extension{Outgoing: func(*comet.Session, *comet.Message) bool { tries.Add(1); return true }})
		long := open(t, n, strings.Repeat("x", 1000), room)
		must(t, watcher.subscribe(asking))
		watcher.gets(time.Minute)
		if tries.Load() != 1 {
			t.Errorf("the list was sent %d times", tries.Load())
		}
		must(t, long.Disconnect())
		watcher.gets(linger+settled, `{"users":[],"count":0}`)

		// A batch may be too large where the list is not.
		var tabs []*tab
		for i := range 2 {
			tabs = append(tabs, open(t, n, fmt.Sprintf("%0300d", i), room))
			time.Sleep(settled)
		}
		if got := watcher.take(); len(got) != 2 {
			t.Fatalf("got %s", got)
		}
		for _, b := range tabs {
			must(t, b.Disconnect())
		}
		watcher.gets(linger+2*settled, `{"users":[],"count":0}`)
	})
}
