package crowd

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"
)

func TestProcess(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	p := &Process{dir: dir}
	write("stat", "12 (a) b (c) S 1 12 12 0 -1 4194304 5 6 7 8 150 25 9 10 20 0 4 0 100")
	write("smaps_rollup", "55d0-7ffd ---p 00000000 00:00 0    [rollup]\nRss:                1234 kB\nPss: 1 kB\n")
	if d, err := p.CPU(); err != nil || d != 1750*time.Millisecond {
		t.Errorf("%v, %v", d, err)
	}
	if n, err := p.Resident(); err != nil || n != 1234<<10 {
		t.Errorf("%d, %v", n, err)
	}
	write("stat", "12 (a) S 1")
	write("smaps_rollup", "none\n")
	if _, err := p.CPU(); err == nil {
		t.Error("a short stat is read")
	}
	if _, err := p.Resident(); err == nil {
		t.Error("an empty smaps_rollup is read")
	}
	if runtime.GOOS != "linux" {
		return
	}
	own, err := OpenProcess(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	// Reading it takes time of its own. How long that lasts by the clock is the machine's business.
	before, err := own.CPU()
	for after := before; after <= before && err == nil; {
		after, err = own.CPU()
	}
	if err != nil {
		t.Error(err)
	}
}
