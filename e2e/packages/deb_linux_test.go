//go:build e2e && full

package packages

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// findTraces prints what the package would overwrite, and what the test would remove.
const findTraces = `getent passwd halley || getent group halley ||
ls -d /etc/halley /usr/bin/{balancer,comet} /usr/share/doc/halley /{etc,usr/lib}/systemd/system/halley-* 2>/dev/null || true`

// upgrade installs a later version, which has a new default for comets.
const upgrade = `
dpkg-deb --raw-extract "$DIST/halley_${VERSION}_$ARCH.deb" next
sed -i 's/^Version: .*/Version: 999/' next/DEBIAN/control
echo '# new' >>next/etc/halley/comet.yaml
dpkg-deb -Znone --build next next.deb
dpkg --install next.deb
`

func checkDeb(t *testing.T) {
	if !slices.Contains(strings.Split(os.Getenv(testenv.RequireVar), ","), "dpkg") {
		t.Skipf("skipped: it installs a package on this machine, so %s has to list dpkg", testenv.RequireVar)
	}
	testenv.Need(t, "systemd")
	sh := newShell(t)
	if traces := sh.run(findTraces); traces != "" {
		t.Fatalf("this test needs a machine without Halley, but found:\n%s", traces)
	}
	t.Cleanup(func() {
		sh.run(`rm -f /etc/halley/secrets.env; dpkg --purge halley; userdel halley`)
		sh.expect(findTraces, "")
	})
	sh.run(`dpkg --install "$DIST/halley_${VERSION}_$ARCH.deb"`)
	sh.expect(`systemd-analyze verify /usr/lib/systemd/system/halley-* 2>&1`, "")
	sh.run(`for p in balancer comet; do runuser -u halley -- /usr/bin/$p config --check /etc/halley/$p.yaml; done`)
	const enabled = `find /etc/systemd/system -name 'halley-*' | wc -l`
	sh.expect(enabled, "0")
	t.Run("balancing", runBalancingExample)

	sh.run(`systemctl enable halley-comet; cd /etc/halley; echo 'place: ip' >>balancer.yaml; echo HALLEY_ADMIN_TOKEN=mine >secrets.env`)
	const settings = `id halley; cat /etc/halley/{balancer.yaml,secrets.env}`
	before := sh.run(settings)
	sh.run(upgrade)
	sh.expect(settings, before)
	sh.expect(enabled, "1")
	sh.expect(`tail -n 1 /etc/halley/comet.yaml`, "# new")

	sh.run(`dpkg --remove halley`)
	sh.expect(settings, before)
	sh.expect(enabled, "0")
}

// runBalancingExample balances and drains two servers with the installed programs, as the package's user, on loopback.
func runBalancingExample(t *testing.T) {
	sh := newShell(t)
	front, admin, first, second := testenv.Addr(t), testenv.Addr(t), testenv.Addr(t), testenv.Addr(t)
	start := func(command string) *proc.Process {
		args := strings.Fields("--reuid halley --regid halley --clear-groups /usr/bin/" + strings.TrimSpace(command))
		return proc.Start(t, proc.Spec{Name: command, Path: "setpriv", Args: args, Dir: "/"})
	}
	start("comet --name a --listen " + first)
	start("comet --name b --listen " + second)
	start(fmt.Sprintf("balancer --listen %s --admin %s --comets http://%s,http://%s", front, admin, first, second))
	proc.Until(t, proc.Patience, "both servers are healthy", func() error {
		out, _ := exec.Command("/usr/bin/balancer", "status", "--admin", admin).CombinedOutput()
		if strings.Count(string(out), " healthy ") != 2 {
			return fmt.Errorf("status: %s", out)
		}
		return nil
	})
	for _, command := range []string{"drain --wait " + first, "undrain " + first, "rebalance --wait"} {
		if status := start("balancer " + command + " --admin " + admin).Wait(proc.Patience); status != 0 {
			t.Errorf("%s: status %d", command, status)
		}
		sh.run("/usr/bin/comet health http://" + front + "/cometd")
	}
}
