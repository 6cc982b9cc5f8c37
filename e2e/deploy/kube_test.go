//go:build e2e && full

package deploy

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/releases"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// chartWithSecretInManifest is the chart of 0.3.0, which made the Secret a part of the release. A cluster that began with
// that chart can still have such a Secret, whose keys Helm deletes as soon as a chart leaves it out.
const chartWithSecretInManifest = "../../testdata/released/0.3.0/chart.tgz"

// releasedChart returns the directory of the last release's chart.
func releasedChart(t *testing.T) string {
	t.Helper()
	src, _ := releases.Last(t).MustCheckOut(t)
	return filepath.Join(src, "deploy", "helm", "halley")
}

// controlPlane is how commands reach a cluster.
type controlPlane struct {
	home    string   // a directory with the kubeconfig
	enter   []string // the command that runs another one in the cluster's network, if it has its own
	network string   // the path of that network's namespace
}

// startControlPlane runs etcd, the API server and the controllers that make pods, all on loopback. There are no nodes, so
// pods stay pending.
func startControlPlane(t *testing.T) controlPlane {
	home := t.TempDir()
	plane := controlPlane{home: home}
	etcd, peer, port, token := "http://"+testenv.Addr(t), "http://"+testenv.Addr(t), testenv.Port(t), rand.Text()
	start := func(program string, args ...string) {
		proc.Start(t, proc.Spec{Name: program, Path: program, Args: args, Dir: home})
	}
	start("etcd", "--listen-client-urls", etcd, "--advertise-client-urls", etcd, "--listen-peer-urls", peer,
		"--initial-advertise-peer-urls", peer, "--initial-cluster", "default="+peer, "--logger=zap", "--log-level=error")
	run(t, "openssl", "genrsa", "-out", home+"/accounts.key", "2048")
	start("kube-apiserver", "--etcd-servers", etcd, "--secure-port", port, "--cert-dir", home,
		"--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none",
		"--token-auth-file", write(t, home, "tokens", token+",admin,1,system:masters\n"), "--authorization-mode=RBAC",
		"--service-account-key-file=accounts.key", "--service-account-signing-key-file=accounts.key",
		"--service-account-issuer=https://127.0.0.1", "--service-cluster-ip-range=10.96.0.0/16")
	config := write(t, home, "kubeconfig", fmt.Sprintf(`
clusters: [{name: c, cluster: {server: "https://127.0.0.1:%s", certificate-authority: apiserver.crt}}]
users: [{name: c, user: {token: %q}}]
contexts: [{name: c, context: {cluster: c, user: c}}]
current-context: c`, port, token))
	proc.Until(t, 6*proc.Patience, "the API server", func() error {
		_, err := plane.runAt("kubectl", "get", "--raw", "/readyz")
		return err
	})
	start("kube-controller-manager", "--kubeconfig", config, "--secure-port=0", "--leader-elect=false",
		"--controllers=deployment,replicaset,statefulset,serviceaccount,horizontalpodautoscaling")
	return plane
}

// runAt runs a command that knows no other cluster.
func (p controlPlane) runAt(command ...string) (string, error) {
	command = slices.Concat(p.enter, command)
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Env = []string{"HOME=" + p.home, "KUBECONFIG=" + p.home + "/kubeconfig", "PATH=" + os.Getenv("PATH")}
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%v: %w\n%s%s", command, err, out, &stderr)
	}
	return string(out), err
}

// release is the Helm release "halley" in a namespace of its own, which enforces the pod standard "restricted".
type release struct {
	*testing.T
	controlPlane
	namespace string
	program   string // helm or helm3
}

func newRelease(t *testing.T, plane controlPlane, program string) *release {
	r := &release{t, plane, strings.ToLower(rand.Text()), program}
	r.apply(fmt.Sprintf("kind: Namespace\napiVersion: v1\nmetadata: {name: %q, labels: {pod-security.kubernetes.io/enforce: restricted}}", r.namespace))
	return r
}

func (r *release) try(program string, args ...string) (string, error) {
	return r.runAt(append([]string{program, "--namespace", r.namespace}, args...)...)
}

func (r *release) must(out string, err error) string {
	r.Helper()
	must(r.T, err)
	return out
}

func (r *release) kubectl(args ...string) string {
	r.Helper()
	return r.must(r.try("kubectl", args...))
}

func (r *release) apply(manifest string, flags ...string) {
	r.Helper()
	r.kubectl(append([]string{"apply", "--validate=strict", "-f", write(r.T, r.TempDir(), "manifest.yaml", manifest)}, flags...)...)
}

func (r *release) get(what string) gjson.Result {
	r.Helper()
	return gjson.Parse(r.kubectl("get", what, "-o", "json"))
}

func (r *release) tryUpgrade(chart, values string, flags ...string) (notes string, err error) {
	return r.try(r.program, append([]string{
		"upgrade", "--install", "halley", chart, "--set", "image=halley:test", "--values", write(r.T, r.TempDir(), "values.yaml", values),
	}, flags...)...)
}

// upgrade also installs.
func (r *release) upgrade(chart, values string, flags ...string) (notes string) {
	r.Helper()
	return r.must(r.tryUpgrade(chart, values, flags...))
}

func (r *release) rollBack(revision int, flags ...string) {
	r.Helper()
	r.must(r.try(r.program, append([]string{"rollback", "halley", fmt.Sprint(revision)}, flags...)...))
}

// forceFlags let Helm overwrite a field that somebody else has set. Helm 3 always does.
func (r *release) forceFlags() []string {
	if r.program == "helm3" {
		return nil
	}
	return []string{"--force-conflicts"}
}

// followNotes runs the commands in the notes of an upgrade that have a word.
func (r *release) followNotes(notes, word string) {
	r.Helper()
	r.wantText(notes, word)
	for line := range strings.Lines(notes) {
		if strings.HasPrefix(line, "    kubectl ") && strings.Contains(line, word) {
			r.must(r.runAt("sh", "-c", line))
		}
	}
}

func (r *release) keys() map[string]string {
	r.Helper()
	return keysOf(r.T, objects{r.get("secret/halley")})
}

// changeKey returns all keys after the change.
func (r *release) changeKey() map[string]string {
	r.Helper()
	r.kubectl("patch", "secret", "halley", "-p", `{"stringData": {"HALLEY_CLUSTER_KEY": "`+rand.Text()+`"}}`)
	return r.keys()
}

func (r *release) wantKeys(want map[string]string) {
	r.Helper()
	if got := r.keys(); len(got) != 6 || !maps.Equal(got, want) {
		r.Fatalf("the keys are %v, want %v", got, want)
	}
}

func (r *release) wantComets(want int64) {
	r.Helper()
	if got := r.get("deploy/halley-comet").Get("spec.replicas").Int(); got != want {
		r.Fatalf("%d comets, want %d", got, want)
	}
}

func (r *release) wantText(got any, part string) {
	r.Helper()
	if !strings.Contains(fmt.Sprint(got), part) {
		r.Fatalf("no %q in: %v", part, got)
	}
}

// await waits for a controller to set a field.
func (r *release) await(what, path, want string) {
	r.Helper()
	proc.Until(r.T, 4*proc.Patience, what+" to have "+path+" = "+want, func() error {
		if got := r.get(what).Get(path).String(); got != want {
			return fmt.Errorf("it is %q", got)
		}
		return nil
	})
}
