package yardstick

import (
	"net"

	"github.com/halleycomet/halley/balancer"
	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/internal/net/testhook"
)

// startBalancer is the proxy under test. It has its defaults, except for what the site says.
func startBalancer(w *world, ln net.Listener) {
	cfg := balancer.DefaultConfig()
	cfg.TrustedProxies = []string{"0.0.0.0/0"} // All users share one host, and name their own addresses.
	if w.site.keys == onlyIP {
		cfg.Keys = balancer.Keys{IP: true}
	}
	if w.site.check == checkHealthPage {
		cfg.Check = healthcheck.HTTP
		cfg.CheckPath = healthPath
	}
	if w.site.checkInterval > 0 {
		cfg.CheckInterval = w.site.checkInterval
		cfg.RecheckInterval = w.site.checkInterval
		cfg.Fall = plainFall
		cfg.Rise = plainRise
	}
	for _, s := range w.servers {
		entry := "http://" + w.addrOf(s.name())
		if s.isBackup() {
			entry += " backup"
		}
		cfg.Comets = append(cfg.Comets, entry)
	}
	b, err := balancer.New(cfg, nil)
	if err != nil {
		w.t.Fatal(err)
	}
	ctx := testhook.WithHost(w.ctx, w.host(proxyHost))
	w.running.Go(func() { b.Run(ctx) })
	w.running.Go(func() { b.Serve(ctx, ln) })
}
