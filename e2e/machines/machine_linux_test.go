//go:build e2e && full

package machines

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// patience is how long a machine may take to boot, to run a part of the guide, or to recover.
const patience = 5 * time.Minute

// network is the namespace with the switch of 10.0.0.0/24. The site's users are there too, at 10.0.0.9.
type network struct {
	t        *testing.T
	name     string
	image    string
	hosts    string // a file for /etc/hosts
	machines int    // how many there have been
}

func newNetwork(t *testing.T) *network {
	testenv.Need(t, "netns")
	n := &network{t: t, name: fmt.Sprint("halley-machines-", os.Getpid()), image: debianImage(t), hosts: filepath.Join(t.TempDir(), "hosts")}
	must(t, os.WriteFile(n.hosts, []byte("127.0.0.1 localhost\n10.0.0.50 chat.example.com\n"), 0o644))
	addNamespace(t, n.name)
	ip(t, n.name, "link add switch up type bridge", "address add 10.0.0.9/24 dev switch")
	return n
}

// asUser returns the arguments of ip that run a command on a user's computer.
func (n *network) asUser(command ...string) []string {
	return append([]string{"netns", "exec", n.name, "sh", "-c", `mount --bind "$0" /etc/hosts && exec "$@"`, n.hosts}, command...)
}

func addNamespace(t *testing.T, name string) {
	run(t, "ip", "netns", "add", name)
	t.Cleanup(func() { run(t, "ip", "netns", "delete", name) })
	ip(t, name, "link set lo up")
}

func ip(t *testing.T, namespace string, commands ...string) {
	t.Helper()
	for _, command := range commands {
		run(t, append([]string{"ip", "-n", namespace}, strings.Fields(command)...)...)
	}
}

// machine is a Debian system with a disk of its own.
type machine struct {
	t         *testing.T
	network   *network
	name      string
	namespace string
	port      string // its interface at the switch
	disk      string
	cgroup    string
	nspawn    *proc.Process // nil while the power is off
	systemd   string        // the ID of its first process
}

// newMachine boots an empty machine at 10.0.0.host. A second interface has a public address, which leads nowhere.
func (n *network) newMachine(name string, host int) *machine {
	t := n.t
	n.machines++
	m := &machine{t: t, network: n, name: name, port: fmt.Sprint("port", n.machines), disk: t.TempDir()}
	m.namespace = n.name + "-" + m.port
	m.cgroup = filepath.Join(ownCgroup(t), m.namespace)
	addNamespace(t, m.namespace)
	ip(t, n.name, "link add "+m.port+" master switch type veth peer eth0 netns "+m.namespace)
	ip(t, m.namespace, fmt.Sprintf("address add 10.0.0.%d/24 dev eth0", host), "link set eth0 up",
		"link add eth1 up type bridge", fmt.Sprintf("address add 203.0.113.%d/24 dev eth1", host))
	m.boot()
	return m
}

// ownCgroup returns the directory of the test's control group, below which the machines get theirs.
func ownCgroup(t *testing.T) string {
	return filepath.Join(cgroupRoot(t), run(t, "sed", "-n", "s/^0:://p", "/proc/self/cgroup"))
}

func cgroupRoot(t *testing.T) string {
	return run(t, "findmnt", "--first-only", "--noheadings", "--types", "cgroup2", "--output", "target")
}

// bootScript has the arguments IMAGE, DISK, NAME and CGROUPS. Its mounts are private, and give systemd-nspawn what it would
// otherwise get from the host's systemd.
const bootScript = `
mount --bind "$4" /sys/fs/cgroup
mount -t tmpfs tmpfs /run
cd "$2"
mkdir -p upper work root
mount -t overlay overlay -o "lowerdir=$1,upperdir=upper,workdir=work" root
exec systemd-nspawn --boot --directory=root --machine="$3" --register=no --keep-unit --link-journal=no \
	--resolv-conf=off --console=pipe --capability=CAP_NET_ADMIN`

func (m *machine) boot() {
	t := m.t
	must(t, os.Mkdir(m.cgroup, 0o755))
	ip(t, m.network.name, "link set "+m.port+" up")
	m.nspawn = proc.Start(t, proc.Spec{Name: "machine " + m.name, Path: "sh", Args: []string{
		"-c", `echo $$ >"$0/cgroup.procs" && exec "$@"`, m.cgroup,
		"nsenter", "--net=/run/netns/" + m.namespace, "unshare", "--mount",
		"sh", "-ec", bootScript, "sh", m.network.image, m.disk, m.name, cgroupRoot(t),
	}})
	// Cleanups run in reverse, so this one ends the machine before package proc ends only systemd-nspawn.
	t.Cleanup(m.switchOff)
	proc.Until(t, patience, m.name+" has booted", func() error {
		if m.nspawn.Ended() {
			t.Fatalf("%s did not boot:\n%s", m.name, m.nspawn.Log())
		}
		first, err := os.ReadFile(filepath.Join(m.cgroup, "payload/init.scope/cgroup.procs"))
		if err != nil {
			return err
		}
		m.systemd, _, _ = strings.Cut(string(first), "\n")
		_, err = m.try("systemctl is-active multi-user.target")
		return err
	})
}

// switchOff ends a machine that still runs when the test ends.
func (m *machine) switchOff() {
	if m.nspawn == nil {
		return
	}
	if m.t.Failed() {
		log, _ := m.try("journalctl --no-pager -n 60 -u 'halley-*' -u keepalived -u 'prometheus*'")
		m.t.Logf("the journal of %s:\n%s", m.name, log)
	}
	m.cutPower()
}

// cutPower unplugs the machine first, so that nobody is told that its connections have ended.
func (m *machine) cutPower() {
	t := m.t
	ip(t, m.network.name, "link set "+m.port+" down")
	must(t, os.WriteFile(filepath.Join(m.cgroup, "cgroup.kill"), []byte("1"), 0))
	m.nspawn.Wait(patience)
	m.nspawn = nil
	proc.Until(t, patience, "the processes of "+m.name+" have ended", func() error {
		return exec.Command("find", m.cgroup, "-depth", "-type", "d", "-delete").Run()
	})
	if m.hasFloatingAddress() {
		ip(t, m.namespace, "address delete 10.0.0.50/24 dev eth0")
	}
}

func (m *machine) hasFloatingAddress() bool {
	return strings.Contains(run(m.t, "ip", "-n", m.namespace, "address"), "10.0.0.50/")
}

// try runs a script as root on the machine, until a command fails.
func (m *machine) try(script string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "nsenter", "--all", "--target", m.systemd, "bash", "-ec", script)
	cmd.Env = []string{"PATH=/usr/sbin:/usr/bin", "HOME=/root", "DEBIAN_FRONTEND=noninteractive"}
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("on %s: %s: %w\n%s", m.name, script, err, out)
	}
	return strings.TrimSpace(string(out)), err
}

func (m *machine) run(script string) string {
	m.t.Helper()
	out, err := m.try(script)
	must(m.t, err)
	return out
}

// await repeats a script until it prints a text so many times.
func (m *machine) await(script, text string, times int) {
	m.t.Helper()
	proc.Until(m.t, patience, fmt.Sprintf("%s prints %q %d times", m.name, text, times), func() error {
		// The pause leaves the CPUs to the machines.
		out, err := m.try("sleep 0.5\n" + script)
		if err == nil && strings.Count(out, text) != times {
			return fmt.Errorf("%s printed:\n%s", script, out)
		}
		return err
	})
}

// receive copies a file or directory of the host to a path on the machine, with its modes.
func (m *machine) receive(source, path string) {
	run(m.t, "cp", "-rp", source, filepath.Join("/proc", m.systemd, "root", path))
}
