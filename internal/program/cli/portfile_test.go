package cli

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func TestPortFile(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "ports")
	if _, err := ReadPorts(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("before it is there: %v", err)
	}
	for _, c := range []struct {
		ports Ports
		text  string
	}{
		{Ports{"127.0.0.1:1", "127.0.0.1:9", "127.0.0.1:2", "[::1]:3"}, "listen=127.0.0.1:1\ntls-listen=127.0.0.1:9\nadmin=127.0.0.1:2\ngossip=[::1]:3\n"},
		{Ports{Listen: "127.0.0.1:4"}, "listen=127.0.0.1:4\n"},
	} {
		if err := c.ports.WriteFile(path); err != nil {
			t.Fatal(err)
		}
		text, err := os.ReadFile(path)
		if err != nil || string(text) != c.text {
			t.Errorf("holds %q, %v; want %q", text, err, c.text)
		}
		if got, err := ReadPorts(path); err != nil || got != c.ports {
			t.Errorf("read back %+v, %v", got, err)
		}
	}
	missing := filepath.Join(dir, "no", "ports")
	if err := (Ports{Listen: "x"}).WriteFile(missing); err == nil || err.Error() != "port file "+missing+": no such file or directory" {
		t.Errorf("no directory: %v", err)
	}
	// A directory cannot be replaced by the rename: the new file must not stay behind.
	os.Mkdir(filepath.Join(dir, "taken"), 0o755)
	if err := (Ports{Listen: "x"}).WriteFile(filepath.Join(dir, "taken")); err == nil {
		t.Error("renamed over a directory")
	}
	if left, _ := os.ReadDir(dir); len(left) != 2 {
		t.Errorf("left behind: %v", left)
	}
	if err := os.WriteFile(path, []byte("lisen=1\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := ReadPorts(path); err == nil {
		t.Error("an unknown line went through")
	}
}
