package balancer

import (
	"bufio"
	"context"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/balancer/internal/limit"
	"github.com/halleycomet/halley/balancer/internal/shortage"
	"github.com/halleycomet/halley/internal/net/testhook"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// exhaustedHost fails all dials for a time.
type exhaustedHost struct {
	testhook.Host
	until time.Time
	err   error
}

func (h exhaustedHost) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	if time.Now().Before(h.until) {
		return nil, &net.OpError{Op: "dial", Err: h.err}
	}
	return h.Host.DialContext(ctx, network, addr)
}

func TestShortageIsNoFaultOfTheComet(t *testing.T) {
	for err, limit := range map[error]string{
		syscall.EADDRNOTAVAIL: "ip_local_port_range", shortage.ErrSource: "comet-sources",
		syscall.EMFILE: "ulimit -n", syscall.ENFILE: "file-max",
		syscall.ENOBUFS: "tcp_mem", syscall.ENOMEM: "memory", syscall.ENOSPC: "max_user_watches",
		&net.DNSError{Err: "socket: " + syscall.EMFILE.Error()}: "ulimit -n",
	} {
		t.Run(err.Error(), func(t *testing.T) {
			testenv.NeedVirtualTime(t)
			testenv.Run(t, func(t *testing.T) {
				v := newVirtualNet(t)
				a := v.comet("a", answerOK)
				core, logs := observer.New(zap.WarnLevel)
				cfg := DefaultConfig()
				cfg.Log = zap.New(core)
				b, conn := v.run(cfg, gossipOf(a))
				br := bufio.NewReader(conn)
				expect := func(body, want string) {
					t.Helper()
					io.WriteString(conn, rawRequest(body))
					if _, got := httpAnswer(t, br); !strings.Contains(got, want) {
						t.Errorf("%s is answered %s", body, got)
					}
				}
				end := time.Now().Add(30 * time.Second)
				var host testhook.Host = exhaustedHost{v.network.Host("balancer"), end, err}
				b.live.connector.Host.Store(&host)
				expect(handshakeBody, "503::no_comet")
				expect(publishBody("1", a.clientID()), "503::no_comet")
				time.Sleep(time.Until(end) - 3*time.Second)
				if state := b.comet(a).State(); state != lifecycle.Full || b.scrape("faults_total") > 0 {
					t.Errorf("the comet is %v, with %v faults", state, b.scrape("faults_total"))
				}
				expect(publishBody("2", a.clientID()), `"successful":true`)
				time.Sleep(5 * time.Second)
				expect(handshakeBody, `"successful":true`)
				b.untilState(a, lifecycle.Healthy)
				lines := logs.FilterMessage("this machine is running out of a resource").All()
				if len(lines) != 3 || !strings.Contains(lines[0].ContextMap()["limit"].(string), limit) {
					t.Errorf("logged %v", lines)
				}
			})
		})
	}
}

func TestShortageOutlastsThePauseBetweenPolls(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		v := newVirtualNet(t)
		a := v.comet("a", answerOK)
		b, _ := v.run(DefaultConfig(), gossipOf(a))
		c := b.comet(a)
		resourcesOf(c).permits.SetPorts(1)
		poll, _ := resourcesOf(c).permits.TryAcquire(limit.ForPoll)
		for second, want := range []bool{false, false, true} {
			if got := b.checkRoomForSession(c) == nil; got != want {
				t.Errorf("room after %d s: %v", second, got)
			}
			if second == 0 {
				poll.Release()
			}
			time.Sleep(time.Second)
		}
	})
}
