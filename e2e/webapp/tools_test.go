//go:build e2e && full

package webapp

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

func TestToolsBehindALogin(t *testing.T) {
	runGenerations(t, []string{"2.9", "4.0"}, func(t *testing.T, generation string) {
		pair := peer.StartWebappPair(t, peer.WebappOptions{Generation: generation, Secret: "secret", Guard: peer.GuardRedirect})
		a, b := pair[0].Origin()+peer.WebappPath, pair[1].Origin()+peer.WebappPath
		login := []string{"--login", "/app/login", "user=u{n}"}
		// In this order: chaos is patient with a server that has just started, and health is not.
		for _, c := range []struct {
			args []string
			want string
		}{
			{[]string{"chaos", a, "--clients=4", "--duration=1s", "--settle=500ms", "--json"}, `"delivered": 100,`},
			{[]string{"chaos", b, "--clients=4", "--duration=1s", "--settle=500ms", "--json"}, `"delivered": 100,`},
			{[]string{"health", a, b}, "within its oort.channels"},
			{[]string{"health", a, b, "--channel=/chat/health"}, "All 2 servers hear each other"},
		} {
			said, err := exec.CommandContext(t.Context(), proc.Program(t, "comet"), slices.Concat(c.args, login)...).CombinedOutput()
			if !strings.Contains(string(said), c.want) {
				t.Errorf("%v: %v, and no %q in\n%s", c.args, err, c.want, said)
			}
		}
	})
}
