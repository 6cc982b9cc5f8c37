package comet

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/test/memstore"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// Over HTTP, a subscribe can arrive before an unsubscribe that its client has sent first. The client then believes its reply.
func TestOvertakenSubscribeGetsTheUsualMark(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]string{
		"now": `null`, "the last messages": `{"last":5}`, "a time": `{"seconds":60}`, "a gap": `{"position":0}`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				durable := func(cfg *Config) {
					cfg.DurableChannels = []string{"/a"}
					cfg.Store = memstore.New().Conn()
				}
				asked, allowed := make(chan struct{}, 2), make(chan struct{})
				judge := func(*Session, string, *Message) Decision {
					asked <- struct{}{}
					<-allowed
					return Allow()
				}
				f := startPrepared(t, durable, func(s *Server) { s.SetPolicy(strict{subscribe: judge}) })
				id := f.connected()
				send := func(meta string) bayeux.RawJSON {
					const format = `[{"channel":%q,"clientId":%q,"subscription":"/a","ext":{"halley.resume":{"/a":%s},"halley.serial":1}}]`
					replies, err := bayeux.Parse([]byte(f.request("POST", "/cometd", fmt.Sprintf(format, meta, id, start)).body))
					if err != nil {
						t.Error(err)
						return ""
					}
					return replies[len(replies)-1].Raw
				}

				go func() {
					defer close(allowed)
					<-asked
					time.Sleep(time.Second) // The comet reaches its store meanwhile.
					send(bayeux.MetaUnsubscribe)
				}()
				overtaken := send(bayeux.MetaSubscribe)
				if has := f.Session(id).Subscriptions(); len(has) != 0 {
					t.Errorf("the session has the subscriptions %v, want none", has)
				}
				if usual := send(bayeux.MetaSubscribe); overtaken != usual || !strings.Contains(string(usual), `"serial":1`) {
					t.Errorf("got %s, but otherwise %s; want the same reply, with a mark", overtaken, usual)
				}
			})
		})
	}
}

func TestFayeCannotSubscribeToANameThatItCannotReceive(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		faye := clientID(t, f.post("%", `[{"channel":"/meta/handshake","supportedConnectionTypes":["long-polling","in-process"]}]`))
		subscribe := func(id, name string) string {
			return f.post(id, `[{"channel":"/meta/subscribe","clientId":"%","subscription":"`+name+`"}]`)
		}
		mustHold(t, subscribe(faye, "/user/ann.lee"), "405::channel_invalid")
		mustHold(t, subscribe(faye, "/user/*"), `"successful":true`)
		mustHold(t, subscribe(faye, "/user/ann"), `"successful":true`)
		mustHold(t, subscribe(f.connected(), "/user/ann.lee"), `"successful":true`)
	})
}
