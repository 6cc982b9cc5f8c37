//go:build e2e && full

package released

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

var userSecret = strings.Repeat("s", 32)

// launchWithUsers starts a cluster with one comet of each of the given versions, and waits until all are linked.
func launchWithUsers(t *testing.T, versions ...programs) (comets []*server) {
	c := newClusterWithAPI(t)
	flags := []string{"--jwt-secret-file", c.File("secret", userSecret), "--rules-file", testenv.OpenRules(t), "--max-interval", "10m"}
	for i, p := range versions {
		comets = append(comets, launch(t, c, p, "comet", "serve", append(gossip(t, c, fmt.Sprint("comet-", i)), flags...)...))
	}
	for _, comet := range comets {
		await(t, comet.Name+" is linked", func() bool {
			return strings.Contains(get(t, "http://"+comet.admin+"/metrics"), fmt.Sprintf(`halley_oort_links{state="joined"} %d`, len(comets)-1))
		})
	}
	return comets
}

func (s *server) sendToUser(t *testing.T, user string) {
	t.Helper()
	_, err := s.apiRequest(http.MethodPost, "publish", fmt.Sprintf(`{"user":%q,"channel":"/notice","data":1}`, user)).send(t)
	must(t, err)
}

// A subscribe at this tree's comet waits until the last release's comet knows the user, and is not left to time out.
func TestLastReleaseConfirmsUsers(t *testing.T) {
	t.Parallel()
	comets := launchWithUsers(t, lastRelease().programs(t), current(t))
	for i := range 20 {
		user := fmt.Sprint("user-", i)
		logIn(t, comets[0], signToken(userSecret, user))
		second := logIn(t, comets[1], signToken(userSecret, user))
		second.MustSubscribe("/notice")
		comets[0].sendToUser(t, user)
		second.Listen()
		second.Await(proc.Patience, "/notice", "1")
	}
	if log := comets[1].Log(); strings.Contains(log, "slow to confirm") {
		t.Errorf("a subscribe has timed out, want none to:\n%s", log)
	}
}
