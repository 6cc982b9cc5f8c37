//go:build !linux

package testenv

import "testing"

func TestNeedLinuxSkipsWithAReason(t *testing.T) {
	v := &verdict{TB: t}
	NeedLinux(v, ProcFiles)
	if want := "skip: skipped: needs Linux (the files in /proc)"; v.said != want {
		t.Errorf("got %q, want %q", v.said, want)
	}
}
