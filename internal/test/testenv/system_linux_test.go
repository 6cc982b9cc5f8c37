package testenv

import (
	"net"
	"testing"
)

// The compiler selects this file, so the test does not depend on the constant that it checks.
func TestNothingIsLeftOutOnLinux(t *testing.T) {
	v := &verdict{TB: t}
	NeedLinux(v, LoopbackRange)
	if v.said != "" {
		t.Errorf("NeedLinux: got %q, want the test to go on", v.said)
	}
	want := net.IPv4(127, 9, 8, 7)
	if got := LoopbackIP(want); !got.Equal(want) {
		t.Errorf("LoopbackIP: got %v, want %v", got, want)
	}
}
