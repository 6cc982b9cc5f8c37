package duplex

import (
	"net"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/net/netpoll"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// A client that asks without listening is slowed down, not served without limit.
func TestAskingWithoutListening(t *testing.T) {
	run(t, func(t *testing.T, o *fakeOwner, client net.Conn) {
		o.replySize = replyLimit
		o.StartReading([]byte("abcd"))
		for _, want := range []string{"ab", "abc", "abcd"} {
			if handled, _ := o.state(); handled != want || !o.Inspect().IsThrottled {
				t.Fatalf("the frames %q are handled, want the reader to pause after %q", handled, want)
			}
			read(t, client, replyLimit)
		}
	})
}

func TestClientThatHasHungUpIsReadToTheEndWithoutMoreReplies(t *testing.T) {
	run(t, func(t *testing.T, o *fakeOwner, _ net.Conn) {
		o.replySize = replyLimit
		o.StartReading([]byte("abcdefgh"))
		o.state()
		o.handleEvents(netpoll.Hangup)
		if handled, _ := o.state(); handled != "abcdefgh" || o.Inspect().Unsent > 2*replyLimit {
			t.Errorf("the frames %q are handled and %d bytes wait, want all frames and two replies", handled, o.Inspect().Unsent)
		}
	})
}

func TestDiscardedInputIsReadButNotHandled(t *testing.T) {
	run(t, func(t *testing.T, o *fakeOwner, client net.Conn) {
		o.StartReading([]byte("a"))
		o.state()
		o.DiscardInput()
		_, err := client.Write([]byte("b"))
		if handled, _ := o.state(); handled != "a" || err != nil {
			t.Errorf("got the frames %q and the error %v, want only the first frame", handled, err)
		}
	})
}

func TestReadAheadIsLimited(t *testing.T) {
	t.Parallel()
	for sent, want := range map[int]int{200 << 10: 200 << 10, 1 << 20: 256 << 10} {
		testenv.Run(t, func(t *testing.T) {
			o, client := open(t, time.Hour)
			go func() {
				client.Write(make([]byte, sent))
				client.Close()
			}()
			if got := len(o.ReadAhead([]byte("rest"))) - len("rest"); got != want {
				t.Errorf("of %d bytes, %d were read ahead, want %d", sent, got, want)
			}
			o.DiscardInput()
			o.StartReading(nil)
		})
	}
}
