package yardstick

import (
	"net"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/halleycomet/halley/internal/sleep"
)

// These are HAProxy's defaults for inter, fall and rise, and about the time that its retries of a refused connection take.
const (
	plainInterval  = 2 * time.Second
	plainFall      = 3
	plainRise      = 2
	plainRetryTime = 2 * time.Second
)

const plainCookie = "SERVER"

func (s site) plainCheckInterval() time.Duration { return max(plainInterval, s.checkInterval) }

// plainProxy is a model of HAProxy with "option redispatch", and with either an inserted cookie or a consistent "balance source".
// It calls the servers' handlers directly, so a poll or WebSocket outlasts the verdict on its server, as it does with HAProxy.
type plainProxy struct {
	world  *world
	homes  []int         // by user
	isDown []atomic.Bool // by server
}

// plainProxyLike returns a plain proxy at which each user begins at the same server as in another run, so that the two runs can be
// compared user by user.
func plainProxyLike(other []outcome) proxy {
	return func(w *world, ln net.Listener) {
		p := &plainProxy{world: w, isDown: make([]atomic.Bool, len(w.servers))}
		for _, o := range other {
			p.homes = append(p.homes, o.home)
		}
		for _, s := range w.servers {
			w.running.Go(func() { p.check(s) })
		}
		serve(w.ctx, ln, p.forward)
	}
}

// check checks a server until the world ends. The checks of the servers are spread over the interval.
func (p *plainProxy) check(s *server) {
	w := p.world
	interval := w.site.plainCheckInterval()
	isDown := &p.isDown[s.number]
	contrary := 0 // how many checks in a row have contradicted isDown
	sleep.For(w.ctx, interval*time.Duration(s.number)/time.Duration(len(w.servers)))
	for w.ctx.Err() == nil {
		s.awaitThaw(interval)
		fails := s.fault().fails(w.site.check)
		contrary++
		switch {
		case fails == isDown.Load():
			contrary = 0
		case fails && contrary == plainFall, !fails && contrary == plainRise:
			contrary = 0
			isDown.Store(fails)
		}
		sleep.For(w.ctx, interval)
	}
}

func (p *plainProxy) forward(w http.ResponseWriter, r *http.Request) {
	s := p.choose(r, nil)
	if s != nil && s.fault().kills {
		sleep.For(p.world.ctx, plainRetryTime)
		if s.fault().kills { // The last retry goes to another server.
			s = p.choose(r, s)
		}
	}
	if s == nil || s.fault().kills {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	if p.world.site.keys != onlyIP && !s.isMaintenancePage() {
		http.SetCookie(w, &http.Cookie{Name: plainCookie, Value: s.name(), Path: "/"})
	}
	s.respond(w, r)
}

// choose returns the first server that is up, or nil: the cookie's, the user's home, the other regular ones, and the backup.
func (p *plainProxy) choose(r *http.Request, except *server) *server {
	user, _ := strconv.Atoi(r.Header.Get(userHeader))
	all := p.world.servers
	regular := p.world.site.servers
	var candidates []*server
	for _, s := range all {
		if s.name() == cookieOf(r, plainCookie) {
			candidates = append(candidates, s)
		}
	}
	candidates = append(candidates, all[p.homes[user]])
	for i := range regular {
		candidates = append(candidates, all[(user+i)%regular])
	}
	for _, s := range append(candidates, all[regular:]...) {
		if s != except && !p.isDown[s.number].Load() {
			return s
		}
	}
	return nil
}
