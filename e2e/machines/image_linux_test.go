//go:build e2e && full

package machines

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// bootstrap makes an empty Debian machine in the directory $1. The machines have no internet, so the packages that the
// guide installs wait in apt's cache.
const bootstrap = `mmdebstrap --variant=apt --include=systemd,systemd-sysv,dbus,iproute2,ca-certificates \
	--skip=cleanup/apt --dpkgopt=force-unsafe-io \
	--customize-hook='chroot "$1" apt-get install -qq --download-only --no-install-recommends procps keepalived curl prometheus prometheus-node-exporter' \
	--customize-hook='echo "Acquire::Retries 0;" >"$1/etc/apt/apt.conf.d/offline"' \
	bookworm "$1"`

// debianImage returns the root directory of an empty machine, which it makes at the first use.
func debianImage(t *testing.T) string {
	t.Helper()
	for _, program := range []string{"mmdebstrap", "systemd-nspawn"} {
		_, err := exec.LookPath(program)
		testenv.Lacks(t, "machines", err)
	}
	cache, err := os.UserCacheDir()
	must(t, err)
	recipe := sha256.Sum256([]byte(bootstrap))
	image := filepath.Join(cache, "halley-ci", fmt.Sprintf("debian-%x", recipe[:4]))
	if _, err := os.Stat(image); err == nil {
		return image
	}
	must(t, os.MkdirAll(filepath.Dir(image), 0o755))
	draft, err := os.MkdirTemp(filepath.Dir(image), "debian-draft-") //nolint:usetesting // It is renamed, and outlasts the test.
	must(t, err)
	must(t, os.Chmod(draft, 0o755))
	run(t, "sh", "-c", bootstrap, "sh", draft)
	must(t, os.Rename(draft, image))
	return image
}
