//go:build e2e && full

package packages

import (
	"debug/buildinfo"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestRelease(t *testing.T) {
	testenv.Need(t, "helm")
	testenv.Need(t, "node")
	testenv.Need(t, "java")
	needProgram(t, "dpkg-deb")
	sh := newShell(t)
	const state = `git -C "$REPOSITORY" tag; git -C "$REPOSITORY" status --short dist deploy comet/js comet/java`
	before := sh.run(state)
	sh.run(`"$REPOSITORY/deploy/release/build" --native; cp -R "$DIST" native`)
	sh.expect(`cd native; ls | wc -l; sha256sum --check checksums.txt | wc -l`, "4\n3")
	sh.run(`"$REPOSITORY/deploy/release/build" --tag "v$VERSION"`)
	sh.expect(state, before)
	sh.expect(`cd "$DIST"; ls | wc -l; sha256sum --check checksums.txt | wc -l`, "14\n13")

	// The packages differ in their timestamps, so their contents are compared.
	sh.run(`deb=halley_${VERSION}_$ARCH.deb; dpkg-deb -R "native/$deb" a; dpkg-deb -R "$DIST/$deb" b; diff -r a b`)

	t.Run("archives", checkArchives)
	t.Run("notices", checkNotices)
	t.Run("chart", func(t *testing.T) {
		newShell(t).run(`helm template halley "$DIST/halley-$VERSION.tgz" --set image=halley:1,existingSecret=halley | grep halley-balancer`)
	})
	t.Run("npm", func(t *testing.T) {
		sh := newShell(t)
		sh.run(`npm install --offline --no-audit --prefix . "$DIST/halleycomet-halley-$VERSION.tgz"`)
		sh.expect(`node -p 'typeof require("@halleycomet/halley").resume'`, "function")
	})
	t.Run("jars", func(t *testing.T) {
		sh := newShell(t)
		sh.expect(`javap -v -cp "$DIST/halley-$VERSION.jar" io.github.halleycomet.halley.Resume | grep -o 'major.*'`, "major version: 52") // Java 8
		sh.run(`jar tf "$DIST/halley-$VERSION-sources.jar" | grep /Resume.java`)
		sh.run(`jar tf "$DIST/halley-$VERSION-javadoc.jar" | grep /Resume.html`)
	})
	t.Run("rpm", checkRPM)
	t.Run("deb", checkDeb)
}

func checkArchives(t *testing.T) {
	sh := newShell(t)
	for _, target := range []string{"linux_amd64", "linux_arm64", "darwin_amd64", "darwin_arm64"} {
		name := "halley_" + cli.Release + "_" + target
		system, arch, _ := strings.Cut(target, "_")
		sh.run(`tar -xf "$DIST/` + name + `.tar.gz"; cd ` + name + `; ls manual/docs/{deploy.md,reference/settings.md,go-doc.txt} deploy/systemd/halley-comet.service`)
		for _, program := range []string{"balancer", "comet"} {
			info, err := buildinfo.ReadFile(filepath.Join(sh.dir, name, program))
			if err != nil {
				t.Fatal(err)
			}
			for _, want := range []string{"/cmd/" + program, "GOOS=" + system, "GOARCH=" + arch, "CGO_ENABLED=0"} {
				if !strings.Contains(info.String(), want) {
					t.Errorf("%s/%s was not built with %s", name, program, want)
				}
			}
			if system == runtime.GOOS && arch == runtime.GOARCH {
				sh.expect(name+"/"+program+` version | cut -d' ' -f2`, "v"+cli.Release)
			}
		}
	}
}

func checkRPM(t *testing.T) {
	needProgram(t, "rpm")
	sh := newShell(t)
	for _, arch := range []string{"x86_64", "aarch64"} {
		query := `rpm --dbpath "$PWD" -qp "$DIST/halley-$VERSION-1.` + arch + `.rpm" `
		sh.expect(query+`--qf '%{VERSION} %{ARCH}'`, cli.Release+" "+arch)
		// "cn" is a file of settings that an upgrade does not replace.
		sh.expect(query+`--qf '[%{FILEFLAGS:fflags} %{FILENAMES}\n]' | grep -c '^cn /etc/halley/'`, "3")
		sh.expect(query+`--list | grep -cE '^/usr/(bin|lib/systemd/system)/'`, "9")
		sh.expect(query+`--list | grep -c /THIRD-PARTY-NOTICES.txt`, "1")
		sh.run(query + `--scripts | grep useradd`)
	}
}

func needProgram(t *testing.T, name string) {
	t.Helper()
	_, err := exec.LookPath(name)
	testenv.Lacks(t, name, err)
}

// shell runs scripts in a directory outside the checkout, with the variables REPOSITORY, DIST, VERSION and ARCH.
type shell struct {
	t   *testing.T
	dir string
	env []string
}

func newShell(t *testing.T) *shell {
	t.Helper()
	root, err := proc.Root()
	if err != nil {
		t.Fatal(err)
	}
	env := append(os.Environ(), "REPOSITORY="+root, "DIST="+filepath.Join(root, "dist"), "VERSION="+cli.Release, "ARCH="+runtime.GOARCH)
	return &shell{t: t, dir: t.TempDir(), env: env}
}

// run returns the standard output of a script, which has to succeed.
func (s *shell) run(script string) string {
	s.t.Helper()
	var errs strings.Builder
	cmd := exec.Command("bash", "-euo", "pipefail", "-c", script)
	cmd.Dir, cmd.Env, cmd.Stderr = s.dir, s.env, &errs
	out, err := cmd.Output()
	if err != nil {
		s.t.Fatalf("%s: %v\n%s%s", script, err, out, &errs)
	}
	return strings.TrimSpace(string(out))
}

func (s *shell) expect(script, want string) {
	s.t.Helper()
	if got := s.run(script); got != want {
		s.t.Errorf("%s printed\n%s\nwant\n%s", script, got, want)
	}
}
