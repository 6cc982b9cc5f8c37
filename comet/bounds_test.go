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
