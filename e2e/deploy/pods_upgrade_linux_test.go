//go:build e2e && full

package deploy

import (
	"flag"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/audience"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

var upgrades = flag.Int("upgrades", 3, "how often TestRealPods replaces all comets and balancers at once")

// nodeAddress is where pods reach the node; see nodeScript.
const nodeAddress = "10.244.0.1"

const applicationValues = `
api: true
podAnnotations: {revision: "%d"}
comet:
  settings: {backend-url: %q, rules-file: /app/rules.yaml, jwt-secret-file: /app/secret, user-claim: sub}
  container: {volumeMounts: [{name: app, mountPath: /app}]}
  pod: {volumes: [{name: app, configMap: {name: app}}]}`

// upgradeLosesNothing replaces all comets and balancers with one helm upgrade, while 500 users are connected.
func upgradeLosesNothing(r *release) {
	node := namespacePath(r.network)
	var listener net.Listener
	must(r.T, node.enter(func() (err error) {
		listener, err = net.Listen("tcp", nodeAddress+":0")
		return err
	}))
	backend := audience.ServeBackend(r.T, listener)
	r.kubectl("create", "configmap", "app", "--from-literal=rules.yaml="+audience.Rules, "--from-literal=secret="+audience.JWTSecret)
	r.install(chart, fmt.Sprintf(applicationValues, 0, backend))
	cfg := audience.Config{
		URL: r.url(), APIToken: r.keys()["HALLEY_API_TOKEN"], Clients: 500, Rooms: 25, Pause: time.Second,
		Dial: node.dial,
	}
	for revision := 1; revision <= *upgrades; revision++ {
		r.Run(fmt.Sprint(revision), func(t *testing.T) {
			r := &release{t, r.controlPlane, r.namespace, r.program}
			oldPods := strings.Fields(r.kubectl("get", "pods", "-o", "name"))
			r.followLogs()
			users := audience.Start(t, cfg)
			r.install(chart, fmt.Sprintf(applicationValues, revision, backend))
			r.kubectl(append([]string{"wait", "--for=delete", "--timeout=2m"}, oldPods...)...)
			users.ExpectNothingLost()
		})
	}
}

// followLogs shows the logs of the present pods if the test fails, also after those pods have gone.
func (r *release) followLogs() {
	command := slices.Concat(r.enter, []string{
		"kubectl", "--namespace", r.namespace, "logs", "--follow", "--prefix", "--tail=0", "-l", "app.kubernetes.io/instance=halley",
	})
	proc.Start(r.T, proc.Spec{Name: "old pods", Path: command[0], Args: command[1:], Env: []string{"HOME=" + r.home, "KUBECONFIG=" + r.home + "/kubeconfig"}})
}
