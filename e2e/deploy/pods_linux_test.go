//go:build e2e && full

package deploy

import (
	"flag"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

var storeRollouts = flag.Int("store-rollouts", 2, "how often TestRealPods rolls out the store; the result depends on when a DNS response expires")

const (
	durableValues = `
api: true
comet: {settings: {durable-channels: [/chaos/**, /orders]}}
store: {replicas: 3}`

	// nothingLost is what every run expects. Clients with --resume also get each message once.
	nothingLost = "absent=0, away=0, arrivals.failed=0"
)

// The chart runs on real pods, behind a DNS cache of 30 s. The scenarios take turns, because they measure time.
func TestRealPods(t *testing.T) {
	node := startNode(t)
	t.Run("first install and rollouts", func(t *testing.T) { installAndRollOut(onRealPods(t, node)) })
	t.Run("comets and balancers at once", func(t *testing.T) { upgradeLosesNothing(onRealPods(t, node)) })
	t.Run("upgrade from the last release", func(t *testing.T) { upgradeKeepsMessages(onRealPods(t, node)) })
	t.Run("a long stop delay", func(t *testing.T) { stopDelayServesANodePort(onRealPods(t, node)) })
	t.Run("a nightly backup", func(t *testing.T) { backUpAndRestore(onRealPods(t, node)) })
	t.Run("the balancer alone", func(t *testing.T) { frontOtherServers(onRealPods(t, node)) })
}

// onRealPods returns a release whose pods and volumes are removed at the end of the test.
func onRealPods(t *testing.T, node controlPlane) *release {
	r := newRelease(t, node, "helm")
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(r.kubectl("get", "pods,events", "-o", "wide"))
			logs, _ := r.try("kubectl", "logs", "--prefix", "--tail=40", "-l", "app.kubernetes.io/instance=halley")
			t.Log(logs)
		}
		r.kubectl("delete", "deploy,statefulset,pods", "--all", "--grace-period=1")
		r.kubectl("delete", "pvc", "--all")
		for n := range 3 {
			r.kubectl("patch", fmt.Sprint("pv/volume-", n), "-p", `{"spec": {"claimRef": null}}`)
			run(t, "find", fmt.Sprint(node.home, "/volumes/", n), "-mindepth", "1", "-delete")
		}
	})
	return r
}

func (r *release) install(chart, values string) (notes string) {
	r.Helper()
	return r.upgrade(chart, values, "--set=image="+podImage, "--wait")
}

// url is the Bayeux endpoint at the address of the Service.
func (r *release) url() string {
	return "http://" + r.get("service/halley").Get("spec.clusterIP").Str + "/cometd"
}

// comet runs a command of that program on the node, and returns its output.
func (r *release) comet(args ...string) string {
	r.Helper()
	return r.must(r.runAt(append([]string{"env", "HALLEY_API_TOKEN=" + r.keys()["HALLEY_API_TOKEN"], proc.Program(r.T, "comet")}, args...)...))
}

// rollOut restarts a workload under comet chaos, whose run must outlast the rollout.
func (r *release) rollOut(workload string, duration time.Duration, expect string, flags ...string) {
	r.Helper()
	kubectl, done := "kubectl --namespace "+r.namespace, r.TempDir()+"/done"
	fault := fmt.Sprintf("%[1]s rollout restart %[2]s && %[1]s rollout status %[2]s && date >%[3]s", kubectl, workload, done)
	report := r.comet(append([]string{
		"chaos", r.url(), "--clients=40", "--rate=40", "--rooms=4", "--duration", duration.String(), "--at", "2s", fault,
		"--expect", nothingLost + ", " + expect,
	}, flags...)...)
	read(r.T, done)
	headline, _, _ := strings.Cut(report, "\n")
	r.Logf("%s: %s", workload, headline)
}

func installAndRollOut(r *release) {
	began := time.Now()
	r.install(chart, durableValues)
	r.Logf("installed in %v", time.Since(began).Round(time.Second))
	r.comet("pub", "--api", r.url(), "/orders", "1")
	r.comet("health", r.url())
	for range *storeRollouts {
		r.rollOut("statefulset/halley-store", 35*time.Second, "silence<=2s, refused=0, hit=0", "--resume")
	}
	logs := r.kubectl("logs", "--tail=-1", "-l", "app.kubernetes.io/component=store")
	if n := strings.Count(logs, "\n") - strings.Count(logs, `"level":"info"`); n > 20 || strings.Contains(logs, `"level":"error"`) {
		r.Errorf("the store has logged errors, or more than a few warnings:\n%s", logs)
	}
	r.rollOut("deploy/halley-comet", 45*time.Second, "silence<3s, hit=0, moved>=40", "--resume")
	r.rollOut("deploy/halley-balancer", 40*time.Second, "silence<3s, hit>0", "--resume")
}

// upgradeKeepsMessages replaces the last release's chart and image with this tree's, so all pods roll at once.
func upgradeKeepsMessages(r *release) {
	volumes := func() string { return r.get("pvc").Get("items.#.metadata.uid").Raw }
	r.upgrade(releasedChart(r.T), durableValues, "--set=image="+releasedImage, "--wait")
	r.comet("pub", "--api", r.url(), "/orders", `"before the upgrade"`)
	keys, before := r.keys(), volumes()
	upgrade := fmt.Sprintf("helm --namespace %s upgrade halley %s --reuse-values --set=image=%s --wait", r.namespace, chart, podImage)
	report := r.comet("chaos", r.url(), "--resume", "--clients=40", "--rate=40", "--rooms=4", "--duration=70s", "--at", "2s", upgrade,
		"--expect", nothingLost+", silence<10s, hit>0")
	headline, _, _ := strings.Cut(report, "\n")
	r.Log(headline)
	r.wantKeys(keys)
	r.wantText(volumes(), before)
	history := r.must(r.runAt("curl", "-fsS", "-H", "Authorization: Bearer "+keys["HALLEY_API_TOKEN"],
		strings.TrimSuffix(r.url(), "/cometd")+"/halley/v1/history?channel=/orders"))
	r.wantText(history, "before the upgrade")
}

// backUpAndRestore runs the manual's job once, and then the same pod with store-restore.
func backUpAndRestore(r *release) {
	r.install(chart, strings.Replace(durableValues, "replicas: 3", "replicas: 1", 1))
	r.apply(`---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: halley-backups},
  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}`)
	job := strings.Replace(blockOf(r.T, "kubernetes.md", "kind: CronJob"), "registry.example/halley:1", podImage, 1)
	for n, step := range [][2]string{{"saved", "store-backup"}, {"lost", "store-restore, --replace"}} {
		r.comet("pub", "--api", r.url(), "/orders", strconv.Quote(step[0]))
		r.apply(strings.Replace(job, "store-backup", step[1], 1))
		r.kubectl("create", "job", fmt.Sprint("now-", n), "--from=cronjob/halley-backup")
		r.kubectl("wait", "--for=condition=complete", fmt.Sprint("job/now-", n), "--timeout=2m")
		job = strings.Replace(job, "$(POD)", r.kubectl("get", "pods", "-l", "job-name=now-0", "-o", "jsonpath={.items[0].metadata.name}"), 1)
	}
	proc.Until(r.T, proc.Patience, "the restored history", func() error {
		history, err := r.runAt("curl", "-fsS", "-H", "Authorization: Bearer "+r.keys()["HALLEY_API_TOKEN"],
			strings.TrimSuffix(r.url(), "/cometd")+"/halley/v1/history?channel=/orders")
		if err == nil && (!strings.Contains(history, "saved") || strings.Contains(history, "lost")) {
			err = fmt.Errorf("it is %s", history)
		}
		return err
	})
}

// otherServers are linked with each other, but do not gossip with the balancers, which find them only by DNS. They take
// their preStop from the guide.
const otherServers = `---
{apiVersion: v1, kind: Service, metadata: {name: cometd}, spec: {clusterIP: None, selector: {app: cometd}}}
---
{apiVersion: v1, kind: Service, metadata: {name: peers}, spec: {clusterIP: None, selector: {app: cometd}, publishNotReadyAddresses: true}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: cometd}
spec:
  replicas: 3
  selector: {matchLabels: {app: cometd}}
  template:
    metadata: {labels: {app: cometd}}
    spec:
      securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
      terminationGracePeriodSeconds: %s
      containers:
        - name: server
          image: ` + podImage + `
          command: [/comet, --listen=0.0.0.0:8080, --gossip=:7946, --join=peers:7946]
          env:
            - {name: HALLEY_CLUSTER_KEY, value: b3RoZXIgc2VydmVycyBrZXk0NTY3ODkwMTIzNDU2Nzg=}
            - {name: HALLEY_OORT_SECRET, value: a secret of the other servers and nobody else}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          lifecycle: %s`

func frontOtherServers(r *release) {
	r.apply(fmt.Sprintf(otherServers, fromTheGuide(r.T, "terminationGracePeriodSeconds: "), fromTheGuide(r.T, "lifecycle: ")))
	r.kubectl("rollout", "status", "deploy/cometd")
	r.install(chart, "comet: {replicas: 3}")
	keys := r.keys()
	if notes := r.install(chart, valuesOfTheGuide(r.T)[0]); strings.Contains(notes, "WARNING") {
		r.Errorf("the notes warn:\n%s", notes)
	}
	r.wantKeys(keys)
	r.wantText(r.get("deploy,statefulset,pdb").Get("items.#.metadata.name").Raw, `["cometd","halley-balancer","halley-balancer"]`)
	r.kubectl("wait", "--for=delete", "pods", "-l", "app.kubernetes.io/component=comet", "--timeout=1m")
	proc.Until(r.T, 3*proc.Patience, "the other servers to find each other through the DNS cache", func() error {
		_, err := r.runAt(proc.Program(r.T, "comet"), "chaos", r.url(), "--clients=40", "--duration=1s", "--expect", "missed=0")
		return err
	})
	r.rollOut("deploy/halley-balancer", 40*time.Second, "silence<3s, hit>0, missed=0, doubled=0")
	// Without the preStop, clients wait for the rest of the DNS cache's 30 s.
	r.rollOut("deploy/cometd", 75*time.Second, "silence<10s, hit>0, missed<1%")
}

// fromTheGuide returns the rest of the line of docs/deploy.md that has a key.
func fromTheGuide(t *testing.T, key string) string {
	t.Helper()
	_, rest, found := strings.Cut(read(t, guide), key)
	if !found {
		t.Fatalf("%s has no %q", guide, key)
	}
	line, _, _ := strings.Cut(rest, "\n")
	return line
}
