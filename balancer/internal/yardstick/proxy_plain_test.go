package yardstick

import (
	"net"
	"net/http"
	"slices"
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

// choose returns the first server that is up, or nil: the cookie's, the user's home, and the other regular ones. The backup gets other
// users only while all of those are down.
func (p *plainProxy) choose(r *http.Request, except *server) *server {
	user, _ := strconv.Atoi(r.Header.Get(userHeader))
	all := p.world.servers
	regular := all[:p.world.site.servers]
	isUp := func(s *server) bool { return !p.isDown[s.number].Load() }
	var candidates []*server
	for _, s := range all {
		if s.name() == cookieOf(r, plainCookie) {
			candidates = append(candidates, s)
		}
	}
	candidates = append(candidates, all[p.homes[user]])
	for i := range regular {
		candidates = append(candidates, regular[(user+i)%len(regular)])
	}
	if !slices.ContainsFunc(regular, isUp) {
		candidates = append(candidates, all[len(regular):]...)
	}
	for _, s := range candidates {
		if s != except && isUp(s) {
			return s
		}
	}
	return nil
}
