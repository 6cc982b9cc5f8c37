package demopage

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/internal/web/sticky"
)

// A new browser comes to the emptiest comet, and where several are, each has its turn.
func TestEmptiest(t *testing.T) {
	well := func(name string, sessions int) Comet {
		return Comet{Name: name, State: "healthy", Running: true, Sessions: sessions}
	}
	stopped, starting := Comet{Name: "stopped", State: "down"}, Comet{Name: "starting", State: "unknown", Running: true}
	for _, c := range []struct {
		comets []Comet
		want   string // for one browser after the other
	}{
		{[]Comet{well("a", 0), well("b", 0), well("c", 0)}, "a b c a"},
		{[]Comet{well("a", 2), well("b", 1), well("c", 1)}, "b b c b"},
		{[]Comet{stopped, starting, well("a", 9)}, "a a a a"},
		{[]Comet{stopped, starting}, "starting starting starting starting"},
	} {
		var got []string
		for turn := range 4 {
			got = append(got, emptiestComet(c.comets, turn))
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%+v: %s, want %s", c.comets, got, c.want)
		}
	}
}

// several are comets that nothing is done to.
type several struct {
	Fleet
	comets []Comet
}

func (f several) Comets() []Comet { return slices.Clone(f.comets) }

// Clients of this process are not counted when a browser gets its comet: two windows are to be on two comets. A comet that
// does not run has no clients, and gets none.
func TestOwnClientsDoNotCountForPinning(t *testing.T) {
	f := several{comets: []Comet{
		{Name: "stopped", State: "down"},
		{Name: "b", Tag: "bbbb", State: healthy, Running: true, Sessions: 1},
		{Name: "a", Tag: "aaaa", State: healthy, Running: true, Sessions: 3},
	}}
	s := newShow(t, nil)
	s.fleet, s.publisher = f, "aaaa0"
	for i := range 2 {
		s.newVisitor().session = "aaaa" + strconv.Itoa(1+i)
	}
	cookie := func(had string) string {
		var ctx fasthttp.RequestCtx
		ctx.Request.Header.SetCookie(s.cookie.Name, had)
		s.pinNewBrowser(&ctx)
		value, _, _ := strings.Cut(strings.TrimPrefix(string(ctx.Response.Header.Peek("Set-Cookie")), s.cookie.Name+"="), ";")
		return value
	}
	given := cookie("")
	if tag, _, ok := sticky.SplitCookie(given); !ok || tag != sticky.NameTag("a") {
		t.Errorf("cookie %q is not that of the comet without other clients", given)
	}
	if again := cookie(given); again != "" {
		t.Errorf("who has a cookie got %q", again)
	}
	s.fleet = several{}
	if got := cookie(""); got != "" {
		t.Errorf("without comets: cookie %q", got)
	}
}
