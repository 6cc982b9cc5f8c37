package fleet

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestWhenReturningUsersGetTheMaintenancePage(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		failedPages []string // The health pages of both servers fail.
		lasts       time.Duration
		getsPage    bool
	}{
		"all pages fail":             {[]string{"c0:80", "c1:80"}, evidenceTime, true},
		"brief errors":               {[]string{"c0:80", "c1:80"}, evidenceTime / 2, false},
		"only the health pages fail": {nil, evidenceTime, false},
		"another server may work":    {[]string{"c0:80"}, evidenceTime, false},
	} {
		for keysName, keys := range map[string]Keys{"all keys": allKeys(), "only the address": {IP: true}} {
			t.Run(name+", "+keysName, func(t *testing.T) {
				testenv.Run(t, func(t *testing.T) {
					b, client := startByAddress(t)
					b.reload(func(s *Settings) { s.Keys = keys })
					b.addUntriedBackup("sorry:80", false)
					b.fails("c0:80", errHealthPage)
					b.fails("c1:80", errHealthPage)
					b.until("c0:80", lifecycle.Suspect)
					b.until("c1:80", lifecycle.Suspect)
					for _, addr := range c.failedPages {
						b.comet(addr).NoteFailed(KindAppRequest)
					}
					b.after(c.lasts + time.Second)

					loginServer := b.comet("c0:80")
					want := loginServer
					if c.getsPage {
						want = b.comet("sorry:80")
					}
					user := RoutingKeys{Kind: KindAppRequest, Browser: true, IP: testIP(client), Login: boundTo(loginServer)}
					got := b.fleet.Route(&user)
					if got.Comet != want {
						t.Errorf("the user goes to %s, want %s", got.Comet.Addr, want.Addr)
					}
					if setsCookie := got.Affinity != "" || got.SetCookie != ""; c.getsPage && setsCookie {
						t.Errorf("got %+v, want no cookie", got)
					}

					b.answers("c1:80")
					b.after(witnessTime)
					b.answers("c0:80")
					b.after(time.Second)
					if got := b.fleet.Route(&user).Comet; got != loginServer {
						t.Errorf("after the outage, the user goes to %s, want the server with the login", got.Addr)
					}
				})
			})
		}
	}
}

func TestUsersOfASilentServerWaitForItBesideAMaintenancePage(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(1))
		b.addUntriedBackup("sorry:80", false)
		b.silent("c0:80")
		b.after(2 * evidenceTime)
		b.wantAppRequestsAt("sorry:80")
		b.wantAppRequestWithAffinity(b.comet("c0:80"), "c0:80")
	})
}

func TestReturningUsersGetTheSameMaintenancePageAsOthersAtTheirAddress(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(1))
		b.fails("sorry0:80", errMaintenancePage)
		b.fails("sorry1:80", errMaintenancePage)
		b.setList("http://c0:80", "http://sorry0:80 backup", "http://sorry1:80 backup")
		b.after(time.Minute)
		server := b.comet("c0:80")
		b.fails("c0:80", errHealthPage)
		b.until("c0:80", lifecycle.Suspect)
		server.NoteFailed(KindAppRequest)
		b.after(2 * evidenceTime)
		for i := range 20 {
			want := chooseByHashAmong(b.fleet.Snapshot().Comets, testKey(i), workAppRequest.rank)
			got := b.fleet.Route(&RoutingKeys{Kind: KindAppRequest, IP: testIP(i), Login: boundTo(server)})
			if got.Comet != want || !want.isMaintenancePage() || got.Reason != ReasonPageRehomed {
				t.Errorf("user %d goes to %s as %s, want %s as %s", i, got.Comet.Addr, got.Reason, want.Addr, ReasonPageRehomed)
			}
		}
		// Assessments change while a request is being routed, so there may be no server by then.
		if page := testSnapshot().maintenancePageFor(server, testKey(0)); page != nil {
			t.Errorf("got %s without any server, want none", page.Addr)
		}
	})
}
