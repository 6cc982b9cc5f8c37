package balancer

import (
	"bufio"
	"io"
	"testing"
)

// Requests other than a GET of a top-level page may never get the pin, so they must stay at the server of their address.
func TestOnlyTopLevelPagesOfALargeOfficeSpread(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		method, headers string
		servers         int
	}{
		"page":            {"GET", acceptHTML, 2},
		"page over HTTPS": {"GET", acceptHTML + "\r\nSec-Fetch-Dest: document", 2},
		"frame":           {"GET", acceptHTML + "\r\nSec-Fetch-Dest: iframe", 1},
		"form":            {"POST", acceptHTML + "\r\nContent-Length: 0", 1},
		"script":          {"GET", "Accept: */*", 1},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, v virtualNet) {
				cfg := DefaultConfig()
				cfg.Comets = []string{v.comet("a", application("a")).url(), v.comet("b", application("b")).url()}
				_, conn := v.run(cfg, nil)
				got := map[string]int{}
				for range 100 {
					io.WriteString(conn, c.method+" / HTTP/1.1\r\nHost: h\r\n"+c.headers+"\r\n\r\n")
					_, server := httpAnswer(t, bufio.NewReader(conn))
					got[server]++
				}
				if len(got) != c.servers || got["a"]+got["b"] != 100 {
					t.Errorf("the requests went to %v, want %d servers", got, c.servers)
				}
			})
		})
	}
}
