//go:build e2e && full

package released

import (
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/rig"
	"github.com/halleycomet/halley/e2e/internal/wire"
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

// TestCostOfMessagesForUsers compares three comets of this tree with three of the last release, in windows that alternate.
// HALLEY_USERS is the number of rounds.
//
//	HALLEY_USERS=15 go test -tags e2e,full ./e2e/released -run CostOfMessagesForUsers -v
func TestCostOfMessagesForUsers(t *testing.T) {
	rounds, _ := strconv.Atoi(os.Getenv("HALLEY_USERS"))
	if rounds < 1 {
		t.Skip("set HALLEY_USERS to the number of rounds")
	}
	var clusters [2]userLoad
	for i, p := range []programs{lastRelease().programs(t), current(t)} {
		clusters[i] = newUserLoad(t, p)
	}
	var ratios []float64
	for round := range rounds {
		var cpu [2]time.Duration
		for _, i := range []int{round % 2, 1 - round%2} {
			cpu[i] = clusters[i].measure(t)
		}
		ratios = append(ratios, float64(cpu[1])/float64(cpu[0]))
		t.Logf("CPU time of a message: %v in the last release, and %v in this tree", cpu[0], cpu[1])
	}
	slices.Sort(ratios)
	median := ratios[rounds/2]
	t.Logf("the median ratio is %.3f, of %.3f to %.3f", median, ratios[0], ratios[rounds-1])
	if median > 1.1 {
		t.Error("want a ratio of at most 1.1")
	}
}

// userLoad is three comets, of which the first gets the API's requests, and the second has a WebSocket of the user ann.
type userLoad struct {
	comets []*server
	socket *wire.Socket
}

func newUserLoad(t *testing.T, p programs) userLoad {
	comets := launchWithUsers(t, p, p, p)
	socket := wire.MustOpen(t, comets[1].url(), "")
	id := socket.MustAsk(fmt.Sprintf(
		`[{"channel":"/meta/handshake","id":"1","version":"1.0","supportedConnectionTypes":["websocket"],"ext":{"token":%q}}]`,
		signToken(userSecret, "ann")), "1").ClientID
	socket.MustAsk(fmt.Sprintf(`[{"channel":"/meta/connect","id":"2","clientId":%q,"connectionType":"websocket","advice":{"timeout":0}}]`, id), "2")
	socket.MustAsk(fmt.Sprintf(`[{"channel":"/meta/subscribe","id":"3","clientId":%q,"subscription":"/notice"}]`, id), "3")
	load := userLoad{comets, socket}
	load.measure(t) // This warms the comets up.
	return load
}

// measure returns the CPU time that all comets together take for a message.
func (l userLoad) measure(t *testing.T) time.Duration {
	const messages = 2000
	before := l.cpu(t)
	for range messages {
		l.comets[0].sendToUser(t, "ann")
		_, _, err := l.socket.Read(proc.Patience)
		must(t, err)
	}
	return (l.cpu(t) - before) / messages
}

func (l userLoad) cpu(t *testing.T) (sum time.Duration) {
	for _, comet := range l.comets {
		usage, err := rig.UsageOf(comet.PID())
		must(t, err)
		sum += usage.CPU
	}
	return sum
}
