package balancer

import (
	"bufio"
	"io"
	"net/http"
	"strconv"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/web/endpoint"
)

func TestLateHandshakeTellsItsAge(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, v virtual) {
		const delay = 200 * time.Millisecond
		ages := make(chan string, 8)
		a := v.comet("a", func(w http.ResponseWriter, r *http.Request) {
			ages <- r.Header.Get(endpoint.RequestAge)
			if len(ages) == 2 {
				time.Sleep(delay)
				panic(http.ErrAbortHandler)
			}
			ok(w, r)
		})
		cfg := DefaultConfig()
		cfg.Limits.Comet.MaxConns = 1
		b, conn := v.run(cfg, gossipOf(a))
		full, _ := backendOf(b.comet(a)).limits.enter(useTunnel)
		time.AfterFunc(delay, full.leave)
		for range 2 {
			io.WriteString(conn, rawRequest(handshake))
			httpAnswer(t, bufio.NewReader(conn))
		}
		if len(ages) != 3 {
			t.Fatalf("%d requests", len(ages))
		}
		for _, kind := range []string{"queued", "ordinary", "repeated"} {
			age := <-ages
			if ms, _ := strconv.Atoi(age); kind == "ordinary" && age != "" || kind != "ordinary" && ms < 190 {
				t.Errorf("%s: %q", kind, age)
			}
		}
	})
}
