package tasks

import "testing"

func TestGroup(t *testing.T) {
	g, release := NewGroup(1), make(chan struct{})
	if !g.Go(func() { <-release }) || !g.Busy() || g.Enter() {
		t.Fatal("a group of one does not admit exactly one")
	}
	idle := g.Close()
	select {
	case <-idle:
		t.Error("idle while a goroutine runs")
	default:
	}
	close(release)
	<-idle
	if g.Busy() || g.Go(func() {}) {
		t.Error("a closed group is busy, or starts a goroutine")
	}
	<-NewGroup(0).Close()
}
