package seti_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/cluster/oort/seti"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/sessionnote"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

func localSession(tb testing.TB, server *comet.Server) *comet.Session {
	tb.Helper()
	l := server.NewLocalSession()
	must(tb, l.Handshake(""))
	return l.Session()
}

func newAlone(t *testing.T) (*comet.Server, *seti.Seti) {
	t.Helper()
	named := comet.DefaultConfig()
	named.Name = "comet"
	server, err := comet.New(named)
	must(t, err)
	s, err := seti.New(seti.Config{Server: server, URL: "http://alone/cometd"})
	must(t, err)
	t.Cleanup(func() { must(t, s.ConsistencyCheck()) })
	return server, s
}

func TestSessionHasOneUserUntilItEnds(t *testing.T) {
	t.Parallel()
	server, s := newAlone(t)
	a, b := localSession(t, server), localSession(t, server)
	for i, step := range []struct {
		do   func()
		want string
	}{
		{func() { s.Associate("ann", a); s.Associate("ann", a); s.Associate("ann", b) }, "ann"},
		{func() { s.Associate("bob", a) }, "ann bob"},
		{func() { s.Disassociate(b) }, "bob"},
		{a.Disconnect, ""},
		{func() { s.Associate("eve", a) }, ""},
	} {
		step.do()
		if strings.Join(s.Users(), " ") != step.want {
			t.Errorf("step %d: %v, want %q", i, s.Users(), step.want)
		}
	}
}

// namingPolicy associates in CanHandshake, as CometD's applications do, and then denies eve.
type namingPolicy struct {
	comet.SecurityPolicy
	users *seti.Seti
}

func (p namingPolicy) CanHandshake(s *comet.Session, m *comet.Message) comet.Decision {
	if user := m.ExtField("user").Text(); p.users.Associate(user, s) != nil || user == "eve" {
		return comet.Deny("")
	}
	if m.ExtField("user").Text() == "cy" { // logs out meanwhile
		time.Sleep(time.Millisecond)
		p.users.Disconnect(context.Background(), "cy", true)
	}
	return comet.Allow()
}

func TestAssociateDuringTheHandshake(t *testing.T) {
	t.Parallel()
	server, s := newAlone(t)
	server.SetPolicy(namingPolicy{users: s})
	must(t, server.NewLocalSession().Handshake(`{"user":"ann"}`))
	_ = server.NewLocalSession().Handshake(`{"user":"cy"}`)
	if server.NewLocalSession().Handshake(`{"user":"eve"}`) == nil || !slices.Equal(s.Users(), []string{"ann"}) {
		t.Errorf("users: %v", s.Users())
	}
	if report, err := s.Lookup(t.Context(), "ann"); err != nil || report.Count != 1 || report.Sessions[0].Comet != "http://alone/cometd" {
		t.Errorf("%+v, %v", report, err)
	}
}

func TestEachLogoutIsTheReasonOfItsEnd(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		server, s := newAlone(t)
		server.SetPolicy(namingPolicy{users: s})
		var got []sessionnote.EndReason
		server.AddSessionListener(comet.SessionListener{Removed: func(session *comet.Session, _ comet.Cause) {
			got = append(got, sessionnote.EndReasonOf(session))
		}})
		for _, comeBack := range []bool{true, false} {
			must(t, server.NewLocalSession().Handshake(`{"user":"ann"}`))
			_, err := s.Disconnect(t.Context(), "ann", comeBack)
			must(t, err)
		}
		_ = server.NewLocalSession().Handshake(`{"user":"cy"}`) // This user logs out during the handshake.
		if want := []sessionnote.EndReason{sessionnote.LoggedOut, sessionnote.LoggedOutForGood, sessionnote.LoggedOut}; !slices.Equal(got, want) {
			t.Errorf("got the reasons %v, want %v", got, want)
		}
	})
}

func TestBadInput(t *testing.T) {
	t.Parallel()
	server, s := newAlone(t)
	for _, user := range []string{"", "\xff", strings.Repeat("x", seti.MaxUser+1)} {
		_, lookup := s.Lookup(t.Context(), user)
		for _, err := range []error{s.Associate(user, localSession(t, server)), s.Send("/a", 1, "ann", user), lookup} {
			if !errors.Is(err, seti.ErrUser) {
				t.Errorf("user %.10q: %v", user, err)
			}
		}
	}
	for _, channel := range []string{"", "a", "/a/*", "/meta/connect", "/oort/cloud", "/seti/all", "/service/oort", "/service/oort/x"} {
		if err := s.Send(channel, 1, "ann"); !errors.Is(err, seti.ErrChannel) {
			t.Errorf("channel %q: %v", channel, err)
		}
	}
	if s.Send("/a", bayeux.RawJSON(`{"a"`), "ann") == nil || s.Send("/service/oortx", nil, "ann") != nil {
		t.Error("broken JSON is taken, or a good channel is not")
	}
}

// Not parallel, since it counts allocations.
func TestLogoutDoesNotCopyTheOtherSessions(t *testing.T) {
	server, s := newAlone(t)
	var all []*comet.Session
	for i := range 200 {
		all = append(all, localSession(t, server))
		must(t, s.Associate("ann", all[i]))
	}
	allocs := testing.AllocsPerRun(99, func() { // and once before
		s.Disassociate(all[0])
		all = all[1:]
	})
	left := s.Sessions("ann")
	if allocs > 0 || len(left) != len(all) || slices.ContainsFunc(left, func(one *comet.Session) bool { return !slices.Contains(all, one) }) {
		t.Errorf("%v allocations for a logout; %d sessions are left, which should be the last %d", allocs, len(left), len(all))
	}
}
