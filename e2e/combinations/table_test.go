//go:build e2e && full

package combinations

import (
	"flag"
	"slices"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// The servers.
const (
	comets  = "comets"
	java    = "java"    // CometD for Java
	express = "express" // CometD for Node under Express, with a login in its session
	faye    = "faye"
)

// The proxies in front of the balancer.
const (
	direct = "direct"
	nginx  = "nginx" // It speaks HTTP/1.0, and passes no upgrades.
)

// The routings.
const (
	byDefault = "default"
	byAddress = "ip"
)

// factors has the values of each field of a row.
var factors = [][]string{{comets, java, express, faye}, {direct, nginx}, {byDefault, byAddress}}

type row struct{ server, front, routing string }

func (r row) values() []string { return []string{r.server, r.front, r.routing} }

var table = []row{
	{comets, direct, byAddress},
	{comets, nginx, byDefault},
	{java, direct, byDefault},
	{java, nginx, byAddress},
	{express, direct, byAddress},
	{express, nginx, byDefault},
	{faye, direct, byDefault},
	{faye, nginx, byAddress},
}

func TestMain(m *testing.M) {
	flag.StringVar(&proc.Prebuilt, "programs", "", "a folder with the balancer and comet to test, such as a release's")
	proc.MainWithSlots(m)
}

func TestTableHasEveryPair(t *testing.T) {
	for i, values := range factors {
		for _, a := range values {
			for _, b := range slices.Concat(factors[i+1:]...) {
				hasPair := func(r row) bool { return slices.Contains(r.values(), a) && slices.Contains(r.values(), b) }
				if !slices.ContainsFunc(table, hasPair) {
					t.Errorf("got no row with both %s and %s, want at least one", a, b)
				}
			}
		}
	}
}

func TestCombinations(t *testing.T) {
	testenv.NeedLinux(t, testenv.LoopbackRange)
	for _, r := range table {
		t.Run(strings.Join(r.values(), ","), func(t *testing.T) {
			t.Parallel()
			s := startSite(t, r)
			users := gather(s)
			for _, e := range s.events() {
				play(s, users, e)
			}
		})
	}
}
