//go:build e2e && full

package deploy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// Helm 4 applies objects on the server, and Helm 3 computes patches. What is safe with one can delete with the other.
func TestChartInKubernetes(t *testing.T) {
	for _, tool := range []string{"kubernetes", "helm", "openssl"} {
		testenv.Need(t, tool)
	}
	plane := startControlPlane(t)
	for name, scenario := range map[string]func(*release){
		"admission":  podsAreAdmitted,
		"keys":       keysOutliveRevisions,
		"own secret": ownSecretIsUsed,
		"scale":      upgradesKeepTheScale,
		"autoscaler": autoscalerTakesOver,
		"volumes":    volumesGrow,
		"released":   upgradeFromReleaseAndBack,
		"manifest":   keysLeaveTheManifest,
	} {
		t.Run(name, func(t *testing.T) {
			for _, program := range []string{"helm", "helm3"} {
				t.Run(program, func(t *testing.T) {
					t.Parallel()
					scenario(newRelease(t, plane, program))
				})
			}
		})
	}
}

func podsAreAdmitted(r *release) {
	for _, values := range []string{"", smallest, customized} {
		r.apply(render(r.T, values, "--namespace", r.namespace), "--dry-run=server")
	}
	r.upgrade(chart, customized)
	r.await("pods", `items.#(metadata.labels.team=="web")#|#`, "8")
	_, err := r.try("kubectl", "run", "unconfined", "--image=halley:test")
	r.wantText(err, "violates PodSecurity")
	r.kubectl("rollout", "restart", "deploy,statefulset", "-l", "app.kubernetes.io/instance=halley")
	r.upgrade(chart, customized, "--set", "podAnnotations.mesh=other")
	r.rollBack(1)
}

func ownSecretIsUsed(r *release) {
	r.must(r.runAt("sh", "-c", strings.Replace(secretRecipe(r.T), "kubectl", "kubectl --namespace "+r.namespace, 1)))
	keys := r.keys()
	r.apply(render(r.T, "existingSecret: halley", "--namespace", r.namespace))
	r.wantKeys(keys)
}

func keysOutliveRevisions(r *release) {
	r.upgrade(chart, "")
	keys := r.changeKey()
	r.upgrade(chart, "api: true")
	r.wantKeys(keys)
	keys = r.changeKey()
	r.upgrade(chart, "existingSecret: halley")
	r.wantKeys(keys)
	r.rollBack(2)
	r.rollBack(1)
	r.wantKeys(keys)
	r.must(r.try(r.program, "uninstall", "halley"))
	r.upgrade(chart, "")
	r.wantKeys(keys)

	r.kubectl("patch", "secret", "halley", "-p", `{"data": {"HALLEY_API_TOKEN": null}}`)
	_, err := r.tryUpgrade(chart, "api: true")
	r.wantText(err, "has no HALLEY_API_TOKEN")
	r.kubectl("delete", "secret", "halley")
	r.upgrade(chart, "")
	keys = r.keys()
	r.upgrade(releasedChart(r.T), "existingSecret: halley")
	r.rollBack(2)
	r.wantKeys(keys)
}

func upgradesKeepTheScale(r *release) {
	r.upgrade(chart, "")
	r.upgrade(chart, "comet: {replicas: 2}")
	r.wantComets(2)
	for _, n := range []int64{0, 5} {
		r.kubectl("scale", "deploy/halley-comet", fmt.Sprint("--replicas=", n))
		r.wantText(r.upgrade(chart, "comet: {replicas: 2}"), fmt.Sprint("was scaled to ", n))
		r.wantComets(n)
	}
	r.upgrade(chart, "comet: {replicas: 4}", r.forceFlags()...)
	r.wantComets(4)
	r.kubectl("scale", "deploy/halley-comet", "--replicas=6")
	r.rollBack(1, r.forceFlags()...)
	r.wantComets(3)
}

func autoscalerTakesOver(r *release) {
	const values = "comet: {replicas: null}"
	// Without metrics, an autoscaler still enforces its minimum.
	autoscale := func(least string) {
		r.apply(`
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: comets}
spec: {scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: halley-comet}, maxReplicas: 9, minReplicas: ` + least + "}")
		r.await("deploy/halley-comet", "spec.replicas", least)
		r.kubectl("delete", "hpa", "comets") // or it would hide a wrong count
	}
	r.upgrade(chart, "")
	r.upgrade(chart, values)
	r.upgrade(chart, values)
	r.wantComets(3)
	autoscale("4")
	r.upgrade(chart, values)
	r.wantComets(4)
	autoscale("5")
	r.upgrade(chart, values)
	r.wantComets(5)
	r.rollBack(4)
	r.wantComets(map[string]int64{"helm": 5, "helm3": 4}[r.program])
	r.get("pdb/halley-comet")
}

func volumesGrow(r *release) {
	const claim = "pvc/data-halley-store-0"
	class := "--set=store.storageClass=" + r.namespace
	r.apply("kind: StorageClass\napiVersion: storage.k8s.io/v1\nprovisioner: none\nallowVolumeExpansion: true\nmetadata: {name: " + r.namespace + "}")
	r.upgrade(chart, smallest, class)
	r.await("pvc", "items.#", "1")
	r.kubectl("patch", claim, "--subresource=status", "-p", `{"status": {"phase": "Bound"}}`)
	r.followNotes(r.upgrade(chart, smallest, class, "--set=store.size=8Gi"), "patch pvc")
	r.rollBack(1)
	r.wantText(r.get(claim).Get("spec.resources.requests.storage"), "8Gi")
	_, err := r.tryUpgrade(chart, smallest)
	r.wantText(err, "store.storageClass cannot change")
}

func upgradeFromReleaseAndBack(r *release) {
	specs := func() string { return r.get("deploy,statefulset,service").Get("items.#.spec").Raw }
	r.upgrade(releasedChart(r.T), redundant)
	keys, before := r.keys(), specs()
	r.upgrade(chart, "", "--reuse-values") // which leaves out the defaults of new values
	r.wantKeys(keys)
	r.upgrade(chart, redundant)
	for _, revision := range []int{1, 3, 1} {
		r.rollBack(revision)
		r.wantKeys(keys)
	}
	r.wantText(specs(), before)

	r.kubectl("scale", "deploy/halley-comet", "--replicas=5")
	keys = r.changeKey()
	r.upgrade(chart, redundant+"\nexistingSecret: halley")
	r.wantKeys(keys)
	r.wantComets(5)
}

// keysLeaveTheManifest begins with a Secret in the manifest, which is still there after the upgrade to the last release.
func keysLeaveTheManifest(r *release) {
	r.upgrade(chartWithSecretInManifest, "")
	r.upgrade(releasedChart(r.T), "")
	keys := r.keys()
	r.upgrade(chart, "")
	r.wantKeys(keys)
	r.rollBack(2)
	r.wantKeys(keys)
	keys = r.changeKey()
	r.upgrade(chart, "existingSecret: halley")
	r.wantKeys(keys)

	r.followNotes(r.upgrade(chart, ""), "annotate")
	r.upgrade(chart, "") // Revision 7 is the first without the Secret.
	keys = r.changeKey()
	r.upgrade(chart, "api: true")
	r.rollBack(7)
	r.wantKeys(keys)
}
