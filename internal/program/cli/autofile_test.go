package cli

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/halleycomet/halley/internal/net/perimeter"
)

const autoVariable = "HALLEY_OORT_SECRET_AUTO_FILE"

func TestAutoFileIsMadeOnce(t *testing.T) {
	read := func(dir string) string {
		var f fixture
		if status, _, errs := f.run(t.Context(), map[string]string{autoVariable: filepath.Join(dir, "key")}); status != ExitDone || errs != "" {
			t.Errorf("status %d: %s", status, errs)
		}
		return f.secret
	}
	dir, secrets := t.TempDir(), make([]string, 8)
	var programs sync.WaitGroup
	for i := range secrets {
		programs.Go(func() { secrets[i] = read(dir) })
	}
	programs.Wait()
	if err := createSecretFile(filepath.Join(dir, "key")); err != nil {
		t.Errorf("the program that came second: %v", err)
	}
	secrets = slices.Compact(append([]string{read(dir)}, secrets...))
	if len(secrets) != 1 {
		t.Errorf("one file gave the secrets %q", secrets)
	}
	if keys, err := perimeter.ParseKeys(secrets[0]); err != nil || len(keys[0]) != 32 {
		t.Errorf("%q is no key of 32 bytes: %v", secrets[0], err)
	}
	if read(t.TempDir()) == secrets[0] {
		t.Error("another file has the same secret")
	}
	if files, _ := os.ReadDir(dir); len(files) != 1 {
		t.Errorf("the directory has %v", files)
	}
	if info, err := os.Stat(filepath.Join(dir, "key")); err != nil || info.Mode() != 0o600 {
		t.Errorf("the file: %v, %v", info, err)
	}
}

func TestAutoFileYieldsToAGivenSecret(t *testing.T) {
	for name, value := range map[string]string{"HALLEY_OORT_SECRET": "mine", "HALLEY_OORT_SECRET_FILE": write(t, "secret", "mine")} {
		var f fixture
		dir := t.TempDir()
		_, _, errs := f.run(t.Context(), map[string]string{name: value, autoVariable: filepath.Join(dir, "key")})
		if files, _ := os.ReadDir(dir); f.secret != "mine" || len(files) != 0 {
			t.Errorf("with %s: secret %q, files %v: %s", name, f.secret, files, errs)
		}
	}
}

func TestAutoFileMistakes(t *testing.T) {
	for path, want := range map[string]string{
		write(t, "key", "\n"): "is empty",
		t.TempDir():           "is a directory",
		filepath.Join(t.TempDir(), "missing", "key"): "cannot create",
	} {
		var f fixture
		status, _, errs := f.run(t.Context(), map[string]string{autoVariable: path})
		if status != ExitUsage || !strings.Contains(errs, autoVariable) || !strings.Contains(errs, want) {
			t.Errorf("%s: status %d, %q; want %q", path, status, errs, want)
		}
	}
}
