package access

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/sessionnote"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// guardSlowly returns a comet that ends one session a second.
func guardSlowly(t *testing.T, change func(*Config), prepare ...func(*Policy)) *guarded {
	t.Helper()
	return guardComet(t, func(c *comet.Config) { c.DrainRate = 1 }, (*Policy).Install, change, prepare...)
}

func liveOf(sessions []*comet.Session) []*comet.Session {
	synctest.Wait()
	return slices.DeleteFunc(slices.Clone(sessions), func(s *comet.Session) bool { return !isLive(s) })
}

// send posts a message of the session, and returns the reply.
func (g *guarded) send(s *comet.Session, channel, fields string) string {
	request := httptest.NewRequestWithContext(g.t.Context(), http.MethodPost, "/cometd",
		strings.NewReader(fmt.Sprintf(`[{"channel":%q,"clientId":%q,%s}]`, channel, s.ID(), fields)))
	request.Header.Set("Content-Type", "application/json")
	response := httptest.NewRecorder()
	g.server.ServeHTTP(response, request)
	return response.Body.String()
}

func TestPacedEndingFollowsRulesThatChangeAgain(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		path := file(t, "rules", []byte(openRules("/news")))
		g := guardSlowly(t, func(c *Config) { c.RulesFile = path })
		var all []*comet.Session
		for range 10 {
			s, _ := g.denied("/sport")
			all = append(all, s)
		}
		reloadTwice(t, path, openRules("/sport"))
		if got := len(liveOf(all)); got < 8 || got == 10 {
			t.Fatalf("got %d live sessions within a second of the change, want 8 or 9", got)
		}
		overwrite(t, path, openRules("/news"))
		awaitReload()
		spared := liveOf(all)
		time.Sleep(time.Minute)
		if got := len(liveOf(all)); got == 0 || got != len(spared) {
			t.Errorf("got %d live sessions after the grant was taken back, want %d and more than 0", got, len(spared))
		}
		reloadTwice(t, path, openRules("/sport"))
		time.Sleep(10 * time.Second)
		for _, s := range all {
			g.expectSession("after the second grant", s, sessionnote.RulesChanged)
		}
	})
}

func TestSessionsOfAKeyThatLeavesAFileEndAtOnce(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		keys, token := keyPair(t, "1")
		others, _ := keyPair(t, "2")
		path := file(t, "keys", []byte(keys))
		g := guardSlowly(t, func(c *Config) { c.JWKSFile = path })
		var all []*comet.Session
		for range 12 {
			all = append(all, g.connected(extWith(token)))
		}
		reloadTwice(t, path, others)
		for _, s := range all {
			g.expectSession("after two readings", s, sessionnote.KeyRemoved)
		}
	})
}

func TestSessionsOfAProvidersKeyEndAtTheDrainRate(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		keys, token := keyPair(t, "1")
		others, _ := keyPair(t, "2")
		provider := new(issuer)
		provider.body.Store(keys)
		g := guardSlowly(t, func(c *Config) { c.JWKSFile, c.Audience = "https://login.example/keys", []string{noAudience} },
			func(p *Policy) { p.provider.transport = provider })
		synctest.Wait()
		var all []*comet.Session
		for range 20 {
			all = append(all, g.connected(extWith(token)))
		}
		provider.body.Store(others)
		time.Sleep(refreshPeriod + fetchPause)
		waiting := liveOf(all)
		if len(waiting) < 18 || len(waiting) == 20 {
			t.Fatalf("got %d live sessions within a second of the removal, want 18 or 19", len(waiting))
		}

		for i, message := range [][2]string{{"/news", `"data":1`}, {"/meta/subscribe", `"subscription":"/news"`}} {
			if got := g.send(waiting[i], message[0], message[1]); !strings.Contains(got, "402::session_unknown") {
				t.Errorf("%s of a waiting session: got %s, want 402::session_unknown", message[0], got)
			}
			g.expectSession("after "+message[0], waiting[i], sessionnote.KeyRemoved)
		}

		provider.body.Store(keys)
		g.answers(token, "later") // This causes the next fetch.
		time.Sleep(fetchPause)
		spared := liveOf(all)
		time.Sleep(time.Minute)
		if got := len(liveOf(all)); got == 0 || got != len(spared) {
			t.Errorf("got %d live sessions after the key's return, want %d and more than 0", got, len(spared))
		}
	})
}
