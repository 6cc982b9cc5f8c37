package comet

import (
	"bytes"
	"compress/flate"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const oversizedReplies = `[{"id":"1","channel":"/a","successful":true},` +
	`{"id":"2","channel":"/a","successful":false,"error":"413::too_large"},{"id":"3","channel":"/a","successful":true}]`

// batchOfSizes returns publishes whose ids follow their data.
func batchOfSizes(id string, sizes ...int) string {
	var all []string
	for i, size := range sizes {
		all = append(all, fmt.Sprintf(`{"channel":"/a","data":{"id":"%s"},"clientId":%q,"id":"%d"}`, strings.Repeat("x", size), id, i+1))
	}
	return "[" + strings.Join(all, ",") + "]"
}

func TestOversizedPublishIsRefusedInBayeux(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		core, logged := observer.New(zap.WarnLevel)
		f := start(t, func(c *Config) {
			c.MaxMessageSize = 1024
			c.Log = zap.New(core)
		})
		id := f.connected()
		small := "message=" + url.QueryEscape(batchOfSizes(id, 1, 1100, 1))
		large := batchOfSizes(id, 1, 900_000, 1)
		mustHold(t, f.request("POST", "/cometd", large).body, oversizedReplies)
		mustHold(t, f.request("POST", "/cometd", small, "Content-Type: application/x-www-form-urlencoded").body, oversizedReplies)
		mustHold(t, f.request("GET", "/cometd?jsonp=f&"+small, "").body, oversizedReplies)
		mustHold(t, postTo(t.Context(), f.Server, "/cometd", large).Body.String(), oversizedReplies)
		if got := f.refusals(refusedTooLarge); got != 4 {
			t.Errorf("%v refusals were counted, want 4", got)
		}
		if got := strings.Count(fmt.Sprint(logged.All()), "max-message-size"); got != 1 {
			t.Errorf("%d warnings name the setting, want 1", got)
		}
	})
}

func TestBatchMayExceedTheSizeOfAMessage(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		sizes := slices.Repeat([]int{1000}, 200)
		c := f.ws().shake()
		c.writeFrame(wsframe.Fin|wsframe.OpText, batchOfSizes(c.id, sizes...))
		for transport, replies := range map[string]string{
			"WebSocket": c.hear(),
			"HTTP":      f.request("POST", "/cometd", batchOfSizes(f.connected(), sizes...)).body,
		} {
			if got := strings.Count(replies, `"successful":true`); got != len(sizes) {
				t.Errorf("%d publishes succeeded over %s, want %d", got, transport, len(sizes))
			}
		}
		if got := f.refusals(refusedTooLarge); got != 0 {
			t.Errorf("%v refusals were counted, want 0", got)
		}
		c.writeFrame(wsframe.Fin|wsframe.OpText, batchOfSizes(c.id, slices.Repeat([]int{2000}, oversizedBytes/2000)...))
		c.mustCloseAsTooLarge(t)
	})
}

func (c *wsClient) writeFrame(first byte, payload string) {
	c.NetConn().Write(wsframe.AppendMasked(nil, first, 7, []byte(payload)))
}

func (c *wsClient) mustCloseAsTooLarge(t *testing.T) {
	t.Helper()
	if code := c.closed(); code != int(wsframe.TooLarge) {
		t.Errorf("the close code is %d, want 1009", code)
	}
}

func TestOversizedPublishKeepsItsWebSocket(t *testing.T) {
	compressed := func(level int) func(*wsClient, string) {
		return func(c *wsClient, text string) {
			var out bytes.Buffer
			w, _ := flate.NewWriter(&out, level)
			_, _ = w.Write([]byte(text))
			_ = w.Flush()
			c.writeFrame(wsframe.Fin|wsframe.Compressed|wsframe.OpText, out.String()[:out.Len()-4])
		}
	}
	for name, send := range map[string]func(*wsClient, string){
		"whole":             func(c *wsClient, text string) { c.writeFrame(wsframe.Fin|wsframe.OpText, text) },
		"compressed":        compressed(flate.BestSpeed),
		"hardly compressed": compressed(flate.NoCompression),
		"fragmented": func(c *wsClient, text string) {
			c.writeFrame(wsframe.OpText, text[:100_000])
			c.writeFrame(wsframe.Fin|wsframe.OpPong, "")
			c.writeFrame(wsframe.Fin|wsframe.OpContinuation, text[100_000:])
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				c := start(t, nil).ws().shake()
				for range 2 {
					send(c, batchOfSizes(c.id, 1, 500_000, 1))
					mustHold(t, c.hear(), oversizedReplies)
					time.Sleep(oversizedTime + time.Second)
				}
				send(c, batchOfSizes(c.id, oversizedBytes))
				c.mustCloseAsTooLarge(t)
			})
		})
	}
}

func TestOversizedReadsAreFewAndBrief(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		began := time.Now()
		var slow []*wsClient
		for range oversizedBurst + 1 {
			c := f.ws().shake()
			c.writeFrame(wsframe.OpText, strings.Repeat(" ", 70_000))
			slow = append(slow, c)
			time.Sleep(time.Millisecond)
		}
		slow[oversizedBurst].mustCloseAsTooLarge(t)
		conn, r := f.raw()
		fmt.Fprint(conn, "POST /cometd HTTP/1.1\r\nHost: x\r\nContent-Length: 500000\r\n\r\n")
		status, _ := r.ReadString('\n')
		mustHold(t, status, " 413 ")
		if took := time.Since(began); took > time.Second {
			t.Errorf("the reads beyond the limit were refused after %v, want at once", took)
		}
		id := slow[0].id
		mustHold(t, f.request("POST", "/cometd", batchOfSizes(id, 60_000)).body, `"successful":true`)

		// The slow client loses its socket, but not its session.
		slow[0].mustCloseAsTooLarge(t)
		mustHold(t, f.request("POST", "/cometd", batchOfSizes(id, 1, 500_000, 1)).body, oversizedReplies)
	})
}

func TestOnlyAClientsPublishInAShortBatchBecomesAStub(t *testing.T) {
	t.Parallel()
	const limit = 100_000
	large := batchOfSizes("a", limit)
	behind := func(n int) string { return "[" + strings.Repeat(`{"channel":"/a"},`, n) + large[1:] }
	for name, c := range map[string]struct {
		text string
		want bool
	}{
		"the longest batch": {behind(oversizedMessages - 1), true},
		"a longer batch":    {behind(oversizedMessages), false},
		"a meta message":    {strings.Replace(large, "/a", bayeux.MetaConnect, 1), false},
		"a huge channel":    {strings.Replace(large, "/a", "/"+strings.Repeat("a", limit), 1), false},
		"no client":         {batchOfSizes("", limit), false},
	} {
		if _, got := parseOversized([][]byte{[]byte(c.text)}, limit); got != c.want {
			t.Errorf("%s is refused in Bayeux: %t, want %t", name, got, c.want)
		}
	}
}

func TestClientCannotSendAStub(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		text := strings.Replace(batchOfSizes(f.connected(), 1), "{", `{"error":"413::too_large",`, 1)
		mustHold(t, f.request("POST", "/cometd", text).body, `"successful":true`)
	})
}

func TestOtherOversizedBodiesAreRefusedUnread(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		for path, size := range map[string]int{"/cometd": oversizedBytes + 1, "/other": oversizedBytes} {
			conn, r := f.raw()
			fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n", path, size)
			status, _ := r.ReadString('\n')
			mustHold(t, status, " 413 ")
		}
	})
}

func FuzzParseOversized(f *testing.F) {
	const limit = 128
	f.Add([]byte(batchOfSizes("a", 1, limit)))
	f.Add([]byte(batchOfSizes("a", 1, 1, 1)))
	f.Add([]byte(batchOfSizes(strings.Repeat("a", limit), 1)))
	f.Add([]byte(`{"#":1e99,"error":"413::too_large"}`))
	f.Add(bytes.Repeat([]byte("["), 1000))
	f.Fuzz(func(t *testing.T, text []byte) {
		got, ok := parseOversized([][]byte{text}, limit)
		if !ok {
			return
		}
		sent, err := bayeux.Parse(text)
		if err != nil || len(got) != len(sent) {
			t.Fatalf("got %d messages, want %d and error %v", len(got), len(sent), err)
		}
		for i, want := range sent {
			kept := len(want.Raw)
			if len(want.Raw)+len("[]") > limit {
				want = oversizedStub(&want)
				kept = len(want.ID) + len(want.Channel) + len(want.ClientID)
			}
			if got[i] != want || kept > limit {
				t.Fatalf("got %+v of %d bytes, want %+v within %d", got[i], kept, want, limit)
			}
		}
	})
}
