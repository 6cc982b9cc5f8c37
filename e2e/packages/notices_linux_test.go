//go:build e2e && full

package packages

import (
	"path/filepath"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

func checkNotices(t *testing.T) {
	sh := newShell(t)
	for _, target := range []string{"linux_amd64", "linux_arm64", "darwin_amd64", "darwin_arm64"} {
		sh.run(`mkdir ` + target + `; tar -xf "$DIST/halley_${VERSION}_` + target + `.tar.gz" --strip-components 1 -C ` + target)
		proc.MustHaveNotices(t, filepath.Join(sh.dir, target), filepath.Join(sh.dir, target))
	}
	sh.run(`dpkg-deb --extract "$DIST/halley_${VERSION}_$ARCH.deb" deb`)
	proc.MustHaveNotices(t, filepath.Join(sh.dir, "deb/usr/bin"), filepath.Join(sh.dir, "deb/usr/share/doc/halley"))
}
