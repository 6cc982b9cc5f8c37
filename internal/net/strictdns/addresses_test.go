package strictdns_test

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/cluster/oort"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/access"
	"github.com/halleycomet/halley/comet/backend"
	"github.com/halleycomet/halley/internal/net/strictdns"
	"github.com/halleycomet/halley/internal/store/natslog"
	"github.com/halleycomet/halley/internal/test/dnstest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestSilentAddressLeavesTimeForTheNext(t *testing.T) {
	t.Parallel()
	good := netip.MustParseAddrPort("192.0.2.1:80")
	for silent, want := range map[string]time.Duration{"[2001:db8::1]:80": 300 * time.Millisecond, "192.0.2.9:80": 5 * time.Second} {
		testenv.Run(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			began := time.Now()
			all := []netip.Addr{netip.MustParseAddrPort(silent).Addr(), good.Addr()}
			conn, err := strictdns.DialAddresses(ctx, all, 80, func(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
				if to == good {
					conn, _ := net.Pipe()
					return conn, nil
				}
				<-ctx.Done()
				return nil, ctx.Err()
			})
			if took := time.Since(began); conn == nil || took != want {
				t.Errorf("after %s, got %v in %v, want a connection in %v", silent, err, took, want)
			}
		})
	}
}

// users connect to an address as the parts of a comet do, until ctx ends. Each returns an error only if it cannot be set up.
var users = map[string]func(ctx context.Context, addr string) error{
	"store": func(ctx context.Context, addr string) error {
		_, _ = natslog.Dialer{Context: ctx}.Dial("tcp", addr)
		return nil
	},
	"backend": func(_ context.Context, addr string) error {
		client, err := backend.New(backend.Config{URL: "http://" + addr, Secret: "whsec_" + strings.Repeat("A", 32)}, new(comet.DefaultConfig()))
		if err == nil {
			_, _ = client.Identify(&comet.Message{From: new(comet.Session)})
		}
		return err
	},
	"provider": func(ctx context.Context, addr string) error {
		cfg := access.DefaultConfig()
		cfg.JWKSFile, cfg.Audience = "https://"+addr, []string{"chat"}
		policy, err := access.New(cfg)
		if err != nil {
			return err
		}
		return policy.Run(ctx)
	},
	"link": func(ctx context.Context, addr string) error {
		cfg := oort.DefaultConfig()
		cfg.URL, cfg.Secret, cfg.Static = "http://127.0.0.1:1/cometd", "of these tests", []string{"http://" + addr + "/cometd"}
		cloud, err := oort.New(cfg, nil, idleComet{})
		if err != nil {
			return err
		}
		return cloud.Run(ctx)
	},
}

type idleComet struct{ oort.Comet }

func (idleComet) StoreReport() bayeux.RawJSON { return "" }

// This test replaces the resolver of the whole process.
func TestEachUserDialsTheLastAddressesAfterAFailedQuery(t *testing.T) {
	t.Parallel()
	testenv.Alone(t, func(t *testing.T) {
		testenv.SideBySide() // for an environment without a proxy
		var server *dnstest.Server
		server, net.DefaultResolver = dnstest.InMemory(t)
		for name, connect := range users {
			mustArrive := func(when string) {
				ctx, cancel := context.WithCancel(t.Context())
				var running sync.WaitGroup
				defer running.Wait()
				defer cancel()
				ln := testenv.Listen(t).(*net.TCPListener)
				_, port, _ := net.SplitHostPort(ln.Addr().String())
				running.Go(func() {
					if err := connect(ctx, name+".test:"+port); err != nil {
						t.Error(err)
					}
				})
				ln.SetDeadline(time.Now().Add(20 * time.Second))
				if conn, err := ln.Accept(); err != nil {
					t.Errorf("%s: got %v, want a connection from the %s", when, err, name)
				} else {
					conn.Close()
				}
				ln.Close()
			}
			server.Recover()
			server.SetZone(t, name+".test. 0 A 127.0.0.1")
			mustArrive("at first")
			server.FailAll()
			mustArrive("while queries fail")
		}
	})
}
