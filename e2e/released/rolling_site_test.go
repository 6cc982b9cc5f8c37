//go:build e2e

package released

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// patientSessions are flags that keep a comet from ending a slow client's session on an overloaded machine.
var patientSessions = []string{"--max-interval", "10m"}

// site is a store, two comets and a balancer, whose processes can be replaced with those of another version.
type site struct {
	t                         *testing.T
	cloud                     *cloud.Cloud
	stores, comets, balancers []*node
}

// node is a place in a site. Its addresses and flags stay the same when its process is replaced.
type node struct {
	server
	name, program string
	args          []string
}

// newSite chooses the addresses and flags. It starts nothing.
func newSite(t *testing.T, storeNodes int) *site {
	s := &site{t: t, cloud: newClusterWithAPI(t)}
	var peers, urls []string
	for i := range storeNodes {
		name := fmt.Sprint("store-", i+1)
		n := newNode(t, name, "comet", "store", []string{"--name", name, "--store-dir", t.TempDir()})
		s.stores = append(s.stores, n)
		peers, urls = append(peers, name+"="+testenv.Addr(t)), append(urls, "nats://"+n.listen)
	}
	if storeNodes > 1 {
		for _, n := range s.stores {
			n.args = append(n.args, "--store-nodes", strings.Join(peers, ","))
		}
	}

	// Each process joins all others, because any of them may be down when it starts again.
	seeds := []string{testenv.Addr(t), testenv.Addr(t), testenv.Addr(t)}
	member := func(name, program, gossipAddr string, flags ...[]string) *node {
		own := []string{"--name", name, "--gossip", gossipAddr, "--join", strings.Join(seeds, ",")}
		return newNode(t, name, program, "serve", append(own, slices.Concat(flags...)...))
	}
	durable := storeFlags("--store", strings.Join(urls, ","))
	s.comets = []*node{
		member("comet-1", "comet", seeds[0], durable, patientSessions),
		member("comet-2", "comet", seeds[1], durable, patientSessions),
	}
	s.balancers = []*node{member("balancer", "balancer", seeds[2], patientChecks)}
	return s
}

func newNode(t *testing.T, name, program, command string, flags []string) *node {
	n := &node{server: server{listen: testenv.Addr(t), admin: testenv.Addr(t)}, name: name, program: program}
	n.args = append([]string{command, "--listen", n.listen, "--admin", n.admin}, flags...)
	return n
}

// front returns the balancer, through which clients connect.
func (s *site) front() *node { return s.balancers[0] }

// start starts the nodes for the first time, and waits until the site is healthy.
func (s *site) start(p programs, nodes ...*node) {
	s.t.Helper()
	for _, n := range nodes {
		s.launch(p, n)
	}
	s.awaitHealthy()
}

// restart sends SIGTERM to all the nodes, starts each with the given programs as soon as it has exited, and waits until
// the site is healthy.
func (s *site) restart(p programs, nodes ...*node) {
	s.t.Helper()
	for _, n := range nodes {
		n.Signal(syscall.SIGTERM)
	}
	stopping := slices.Clone(nodes)
	proc.Until(s.t, proc.Patience, "the stopped processes have exited", func() error {
		stopping = slices.DeleteFunc(stopping, func(n *node) bool {
			if !n.Ended() {
				return false
			}
			if status := n.Wait(proc.Patience); status != 0 {
				s.t.Fatalf("%s: got exit status %d, want 0", n.Name, status)
			}
			s.launch(p, n)
			return true
		})
		if len(stopping) > 0 {
			return errors.New("still running: " + names(stopping))
		}
		return nil
	})
	s.awaitHealthy()
}

func (s *site) launch(p programs, n *node) {
	s.t.Helper()
	n.Process = proc.Start(s.t, proc.Spec{Name: p.version + " " + n.name, Path: p.path(n.program), Args: n.args, Env: s.cloud.Env()})
}

// awaitHealthy waits for what docs/reference/upgrade.md tells an operator to wait for before the next restart.
func (s *site) awaitHealthy() {
	s.t.Helper()
	comets := slices.DeleteFunc(slices.Clone(s.comets), func(n *node) bool { return n.Process == nil })
	for _, n := range slices.Concat(s.stores, comets, s.balancers) {
		n.awaitReady(s.t)
	}
	s.front().awaitHealthy(s.t, len(comets))
}

// names lists the processes of the nodes, with their versions.
func names(nodes []*node) string {
	var all []string
	for _, n := range nodes {
		all = append(all, n.Name)
	}
	return strings.Join(all, ", ")
}
