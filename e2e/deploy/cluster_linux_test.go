//go:build e2e

package deploy

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

// cluster runs a rendered chart as Kubernetes would. A pod is a process with the command, variables and user of its
// container, an address and a host name of its own, and a read-only root. Services are in /etc/hosts.
type cluster struct {
	*network
	all           objects
	root, volumes string // directories
	url           string // of the Bayeux endpoint, at the Service

	mu    sync.Mutex
	keys  map[string]string // the Secret
	pods  []*pod
	turns int // of the Service
}

type pod struct {
	*proc.Process
	workload gjson.Result
	name, ip string
	env      []string
	ready    bool // guarded by cluster.mu
}

// installChart returns when all pods are ready.
func installChart(t *testing.T, values string) *cluster {
	all := parse(t, render(t, values))
	c := &cluster{network: newNetwork(t), all: all, keys: generatedKeys(t), root: t.TempDir(), volumes: t.TempDir()}
	for _, dir := range []string{"etc", "usr", "lib", "lib64", "proc", "data"} {
		must(t, os.Mkdir(filepath.Join(c.root, dir), 0o755))
	}
	write(t, c.root, "comet", "")
	write(t, c.root, "balancer", "")

	service := all.of("Service").named(t, "halley").Get("spec")
	c.url = "http://" + nodeIP + ":" + service.Get("ports.0.port").String() + "/cometd"
	c.forward(service.Get("ports.0.port").String(), func() string { return c.endpoint(service) })
	var pods []*pod
	for _, w := range all.workloads() {
		for i := range w.Get("spec.replicas").Int() {
			pods = append(pods, c.startPod(w, fmt.Sprint(nameOf(w), "-", i)))
		}
	}
	for _, p := range pods {
		c.awaitReady(p)
	}
	return c
}

// enter is the script that makes a container. The machine's libraries are there because the tests' programs are not
// linked statically.
const enter = `
root=$1 name=$2 user=$3 group=$4 balancer=$5 comet=$6 volume=$7 at=$8
shift 8
echo "$name" >/proc/sys/kernel/hostname
mount --bind -o ro "$root" "$root"
for dir in /usr /lib /lib64 /proc; do [ ! -e $dir ] || mount --bind -o ro $dir "$root$dir"; done
mount --bind "$balancer" "$root/balancer"
mount --bind "$comet" "$root/comet"
[ -z "$at" ] || mount --bind "$volume" "$root$at"
exec chroot "$root" setpriv --reuid "$user" --regid "$group" --clear-groups --no-new-privs --bounding-set=-all --pdeathsig keep "$@"`

func (c *cluster) startPod(w gjson.Result, name string) *pod {
	namespace, ip := c.addHost()
	p := &pod{workload: w, name: name, ip: ip}
	container, ids := containerOf(w), w.Get("spec.template.spec.securityContext")
	volume := filepath.Join(c.volumes, name)
	must(c.t, os.MkdirAll(volume, 0o755))
	must(c.t, os.Chown(volume, 0, int(ids.Get("fsGroup").Int())))
	must(c.t, os.Chmod(volume, 0o770))
	args := []string{
		"netns", "exec", namespace, "unshare", "--uts", "--mount", "sh", "-ec", enter, "sh",
		c.root, name, ids.Get("runAsUser").String(), ids.Get("runAsGroup").String(), proc.Program(c.t, "balancer"), proc.Program(c.t, "comet"),
		volume, container.Get("volumeMounts.0.mountPath").Str,
	}
	c.change(func() {
		for _, v := range container.Get("env").Array() {
			value := v.Get("value").Str
			if key := v.Get("valueFrom.secretKeyRef.key"); key.Exists() {
				value = c.keys[key.Str]
			}
			p.env = append(p.env, v.Get("name").Str+"="+value)
		}
		c.pods = append(c.pods, p)
	})
	args = slices.Concat(args, texts(container.Get("command")), texts(container.Get("args")))
	p.Process = proc.Start(c.t, proc.Spec{Name: name, Path: "ip", Args: args, Env: p.env})
	return p
}

// change calls f under the lock, and brings the names of Services up to date. The Service of one pod has that pod's address.
func (c *cluster) change(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
	var hosts strings.Builder
	for _, service := range c.all.of("Service") {
		for _, p := range c.pods {
			spec := service.Get("spec")
			if spec.Get(`selector.statefulset\.kubernetes\.io/pod-name`).Str == p.name {
				fmt.Fprintln(&hosts, p.ip, nameOf(service))
			}
			if spec.Get("clusterIP").Str != "None" || !selects(spec.Get("selector"), p.workload) || (!p.ready && !spec.Get("publishNotReadyAddresses").Bool()) {
				continue
			}
			fmt.Fprintln(&hosts, p.ip, nameOf(service))
		}
	}
	must(c.t, os.Rename(write(c.t, c.root, "etc/next", hosts.String()), filepath.Join(c.root, "etc/hosts")))
}

// endpoint returns the address of the next ready pod of a Service.
func (c *cluster) endpoint(service gjson.Result) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	for range c.pods {
		c.turns++
		if p := c.pods[c.turns%len(c.pods)]; p.ready && selects(service.Get("selector"), p.workload) {
			return p.addr(service.Get("ports.0.targetPort").Str)
		}
	}
	return ""
}

func (c *cluster) podsOf(workload string) []*pod {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(c.pods), func(p *pod) bool { return nameOf(p.workload) != workload })
}

func (p *pod) addr(port string) string {
	return p.ip + ":" + containerOf(p.workload).Get(fmt.Sprintf("ports.#(name==%q).containerPort", port)).String()
}

func (c *cluster) awaitReady(p *pod) {
	proc.Until(c.t, 2*proc.Patience, p.name+" to be ready", func() error {
		if p.Ended() {
			c.t.Fatalf("%s has ended", p.name)
		}
		return c.probe(p, containerOf(p.workload).Get("readinessProbe"))
	})
	if alive := containerOf(p.workload).Get("livenessProbe"); alive.Exists() {
		must(c.t, c.probe(p, alive))
	}
	c.change(func() { p.ready = true })
}

func (c *cluster) probe(p *pod, probe gjson.Result) error {
	_, err := c.request(http.MethodGet, "http://"+p.addr(probe.Get("httpGet.port").Str)+probe.Get("httpGet.path").Str, "", "")
	return err
}

// exec is kubectl exec.
func (p *pod) exec(command ...string) (string, error) {
	cmd := exec.Command("nsenter", append([]string{"--target", fmt.Sprint(p.PID()), "--net", "--uts", "--mount", "--root", "--wd"}, command...)...)
	cmd.Env = p.env
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%v: %w: %s", command, err, out)
	}
	return string(out), err
}

// awaitCloud waits until each balancer has as many healthy comets as there are, and none that is down.
func (c *cluster) awaitCloud() {
	want := len(c.podsOf("halley-comet"))
	for _, p := range c.podsOf("halley-balancer") {
		proc.Until(c.t, proc.Patience, p.name+" to have all comets", func() error {
			out, err := p.exec("/balancer", "status")
			if err == nil && (strings.Count(out, " healthy ") != want || strings.Contains(out, " down ")) {
				err = fmt.Errorf("it has:\n%s", out)
			}
			return err
		})
	}
}
