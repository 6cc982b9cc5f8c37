package demopage

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/internal/web/cookies"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// pinNewBrowser gives a new browser its cookie with the page. Without one its WebSocket would be routed by address,
// so all browsers on one machine would share one comet.
func (s *Show) pinNewBrowser(ctx *fasthttp.RequestCtx) {
	comets := s.subtractOwnSessions(s.fleet.Comets())
	if tag, _, ok := sticky.SplitCookie(string(cookies.First(s.cookie.Name, ctx.Request.Header.PeekAll(fasthttp.HeaderCookie)...))); ok &&
		slices.ContainsFunc(comets, func(c Comet) bool { return sticky.NameTag(c.Name) == tag }) {
		return
	}
	if len(comets) > 0 {
		s.setAffinityCookie(ctx, emptiestComet(comets, int(s.pinned.Add(1)-1)))
	}
}

// subtractOwnSessions subtracts this process's clients from the session counts, so that two browser windows land on
// different comets regardless of those clients.
func (s *Show) subtractOwnSessions(comets []Comet) []Comet {
	s.mu.Lock()
	defer s.mu.Unlock()
	own := []string{s.publisher}
	for _, v := range s.visitors {
		own = append(own, v.session)
	}
	for _, session := range own {
		if i := s.cometOf(comets, session); i >= 0 {
			comets[i].Sessions = max(0, comets[i].Sessions-1)
		}
	}
	return comets
}

// cometOf returns the index of the comet that has a session, or -1.
func (s *Show) cometOf(comets []Comet, session string) int {
	if s.tagOfSession != nil {
		session = cmp.Or(s.tagOfSession(session), session)
	}
	return slices.IndexFunc(comets, func(c Comet) bool { return c.Tag != "" && strings.HasPrefix(session, c.Tag) })
}

// emptiestComet returns the comet with the fewest sessions. Browsers that are still connecting are not counted
// yet, so ties are broken round-robin.
func emptiestComet(comets []Comet, turn int) string {
	turn %= len(comets)
	order := slices.Concat(comets[turn:], comets[:turn])
	return slices.MinFunc(order, func(a, b Comet) int {
		return cmp.Or(cmp.Compare(availabilityRank(a), availabilityRank(b)), cmp.Compare(a.Sessions, b.Sessions))
	}).Name
}

// availabilityRank orders comets by how likely they are to accept clients, best first. Running comets come second,
// since none is known to be healthy right after startup.
func availabilityRank(c Comet) int {
	switch {
	case c.State == healthy:
		return 0
	case c.Running:
		return 1
	}
	return 2
}

const healthy = "healthy"

// moveBrowser pins the browser to another comet: the next handshake goes where the
// cookie says.
func (s *Show) moveBrowser(ctx *fasthttp.RequestCtx, from string) {
	others := slices.DeleteFunc(s.fleet.Comets(), func(c Comet) bool {
		return c.Name == from || c.State != healthy
	})
	if len(others) == 0 {
		writeError(ctx, "no other comet is healthy", fasthttp.StatusConflict)
		return
	}
	s.setAffinityCookie(ctx, others[rand.IntN(len(others))].Name)
	ctx.SetStatusCode(fasthttp.StatusNoContent)
}

func (s *Show) setAffinityCookie(ctx *fasthttp.RequestCtx, name string) {
	value := sticky.NewCookie(sticky.NameTag(name))
	ctx.Response.Header.Add(fasthttp.HeaderSetCookie, s.cookie.SetCookie(value))
}
