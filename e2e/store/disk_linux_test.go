//go:build e2e && full

package store

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/internal/test/storetest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const diskSize = 32 << 20

// smallDisk returns a directory that is a file system of its own.
func smallDisk(t *testing.T) string {
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprint("size=", diskSize)); errors.Is(err, syscall.EPERM) {
		testenv.Lacks(t, "netns", fmt.Errorf("cannot mount a tmpfs: %w", err)) // it takes the same privilege
	} else if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { syscall.Unmount(dir, syscall.MNT_DETACH) })
	return dir
}

// fill takes all free space of a node's disk, until the result is called.
func fill(t *testing.T, n *node) (free func()) {
	ballast := filepath.Join(n.dir, "ballast")
	if err := os.WriteFile(ballast, make([]byte, diskSize), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("filling the disk: %v", err)
	}
	testenv.Until(t, storetest.Patience, n.name+" to fail its check", func() bool { return n.check(t) != nil })
	return func() { os.Remove(ballast) }
}

// givesUp waits until an append has failed.
func (tr *traffic) givesUp(t *testing.T) {
	_, before := tr.counts()
	testenv.Until(t, storetest.Patience, "an append to give up", func() bool { _, n := tr.counts(); return n > before })
}

func TestFullDiskOfTheOnlyNode(t *testing.T) {
	t.Parallel()
	cloud.ForEachLogKind(t, testFullDisk)
}

func testFullDisk(t *testing.T, kind cloud.LogKind) {
	nodes := startNodes(t, smallDisk(t))
	tr := startTrafficOn(t, kind, nodes)
	tr.flows(t, "no fault")
	free := fill(t, nodes[0])
	tr.givesUp(t)
	free()
	tr.flows(t, "the disk is full for more than 8 s")
	nodes[0].Kill()
	nodes[0].start(t)
	tr.flows(t, "the node is killed and started again")
	tr.audit(t)
}

func TestFullDisksOfThreeNodes(t *testing.T) {
	t.Parallel()
	cloud.ForEachLogKind(t, testFullDisks)
}

func testFullDisks(t *testing.T, kind cloud.LogKind) {
	nodes := startNodes(t, smallDisk(t), smallDisk(t), smallDisk(t))
	tr := startTrafficOn(t, kind, nodes)
	healthy(t, nodes...)
	tr.flows(t, "no fault")
	leader, follower := roles(t, nodes)
	freeLeader := fill(t, leader)
	tr.flows(t, "the leader's disk is full")
	freeFollower := fill(t, follower)
	tr.givesUp(t)
	freeLeader()
	freeFollower()
	healthy(t, nodes...)
	tr.flows(t, "two disks are full for more than 8 s")
	tr.audit(t)
}
