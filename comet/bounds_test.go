//go:build bounds

package comet

import (
	"bufio"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

// A socket on which nothing moves costs at most 8 KB of memory, with its session, a
// subscription and a connect that is held.
func TestIdleSocketMemoryBound(t *testing.T) {
	if testenv.Race {
		t.Skip("the race detector has memory of its own")
	}
	const n = 5000
	p := startProcess(t, "comet")
	before := p.ask("resident")
	if before == 0 {
		skipUnmeasurable(t, errors.New("resident memory"))
	}
	gather(t, p.port, n, true)
	each := (p.ask("resident") - before) / n
	t.Logf("%d bytes for each of %d", each, n)
	if bound := int64(testenv.Ratio(8 << 10)); each > bound {
		t.Errorf("beyond %d", bound)
	}
}

// A broadcast costs the comet little more than it costs a bare loop, and is there
// about as soon.
func TestBroadcastBound(t *testing.T) {
	if testenv.Race {
		t.Skip("the race detector has costs of its own")
	}
	bounds := []float64{testenv.Ratio(1.2), testenv.Ratio(1.5)}
	medians := testenv.Settle(5, 25, bounds, steadyPairs(t, 40))
	for i, what := range []string{"CPU for a million deliveries", "p99"} {
		t.Logf("%s: %.2f of the bare loop's", what, medians[i])
		if medians[i] > bounds[i] {
			t.Errorf("%s: %.2f of the bare loop's, beyond %.2f", what, medians[i], bounds[i])
		}
	}
}

// One subscriber of 1,000 that does not read delays the others by nothing: p99 of
// their deliveries is within 1.5 times that without it.
func TestFrozenSubscriberBound(t *testing.T) {
	n := testenv.Clients(1000)
	const messages, every = 100, 20 * time.Millisecond
	p := startProcess(t, "comet")
	p99 := func(frozen bool) time.Duration {
		c := gather(t, p.port, n, true)
		defer c.leave()
		if frozen {
			c.freeze()
		}
		c.steadily(p, messages/5, every) // warms up
		return c.steadily(p, messages, every).p99
	}
	bound := testenv.Ratio(1.5)
	ratio := testenv.Settle(3, 21, []float64{bound}, func() []float64 {
		without, with := p99(false), p99(true)
		t.Logf("p99 %v with one that is frozen, %v without it", with, without)
		return []float64{float64(with) / float64(without)}
	})[0]
	if ratio > bound {
		t.Errorf("p99 is %.2f times that without it, beyond %.2f", ratio, bound)
	}
}

func TestFrozenReaderBound(t *testing.T) {
	testenv.Within(t, "a message beside a frozen reader", testFrozenReader(t), 500*time.Millisecond)
}

// A waiting TLS client costs at most 15 KB, with its session and a subscription, over either transport. Its ClientHello is
// small: it has no post-quantum key share.
func TestMemoryOverTLSBound(t *testing.T) {
	if testenv.Race {
		t.Skip("the race detector has memory of its own")
	}
	const n = 3000
	secure := &tls.Config{InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519}}
	cert, key := tlstest.New(t).Pair(t, t.TempDir(), time.Now().Add(time.Hour))
	t.Setenv(certVar, cert)
	t.Setenv(keyVar, key)
	for name, enter := range map[string]func(t *testing.T, p *process){
		"idle WebSockets": func(t *testing.T, p *process) { gatherOver(t, secure, p.port, n, true) },
		"held polls":      func(t *testing.T, p *process) { holdPolls(t, secure, p, n) },
	} {
		t.Run(name, func(t *testing.T) {
			p := startProcess(t, "comet")
			before := p.ask("resident")
			if before == 0 {
				skipUnmeasurable(t, errors.New("resident memory"))
			}
			enter(t, p)
			each := (p.ask("resident") - before) / n
			t.Logf("%d bytes for each of %d", each, n)
			if bound := int64(testenv.Ratio(15 << 10)); each > bound {
				t.Errorf("beyond %d", bound)
			}
		})
	}
}

// holdPolls has n clients subscribe, and leave a connect held.
func holdPolls(t *testing.T, secure *tls.Config, p *process, n int) {
	t.Helper()
	conns := make([]net.Conn, n)
	t.Cleanup(func() {
		for _, conn := range conns {
			if conn != nil {
				conn.Close()
			}
		}
	})
	hold := func(i int) error {
		conn, err := dialCrowd(secure, p.port, i)
		if err != nil {
			return err
		}
		conns[i] = conn
		r, id := bufio.NewReaderSize(conn, 512), ""
		for _, ask := range []string{
			`[{"channel":"/meta/handshake"}]`,
			connectBody,
			`[{"channel":"/meta/subscribe","clientId":"%","subscription":"/b"}]`,
		} {
			if _, err := io.WriteString(conn, post("", strings.ReplaceAll(ask, "%", id))); err != nil {
				return err
			}
			resp, err := http.ReadResponse(r, nil)
			if err != nil {
				return err
			}
			body, err := io.ReadAll(resp.Body)
			if err != nil || !strings.Contains(string(body), `"successful":true`) {
				return errors.Join(errors.New(string(body)), err)
			}
			if id == "" {
				id = clientID(t, string(body))
			}
		}
		_, err = io.WriteString(conn, post("", strings.ReplaceAll(connectBody, "%", id)))
		return err
	}
	var all sync.WaitGroup
	const atOnce = 16
	for first := range atOnce {
		all.Go(func() {
			for i := first; i < n; i += atOnce {
				if err := hold(i); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	all.Wait()
	if !t.Failed() {
		eventually(t, "all polls held", func() bool { return p.ask("held") == int64(n) })
	}
}
