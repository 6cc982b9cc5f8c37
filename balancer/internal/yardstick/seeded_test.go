package yardstick

import (
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
)

var (
	numSites  = flag.Uint64("sites", 0, "how many seeded sites to run")
	firstSeed = flag.Uint64("first", 0, "the seed of the first of them")
)

// stageSites is how many sites the stage yardstick runs, beginning with seed 0. The exceptions' ceilings apply to these.
const stageSites = 800

// repeats is in how many runs of a site a difference must show. The balancer's own jitter is not seeded, so a site near a threshold
// may go either way in one run.
const repeats = 3

// The classes by which sites are counted, beside the exceptions. A site can be in several.
const (
	classWorse          = "worse"
	classWorseByWaiting = "worse by waiting"
	classWorseByLosses  = "worse by losses"
	classUnexcused      = "worse without an exception"

	classBetter          = "better"
	classBetterByWaiting = "better by waiting"
	classBetterByLosses  = "better by losses"
)

func TestSeededSitesMeetOnlyStatedHarmsWithinTheirCeilings(t *testing.T) {
	if *numSites == 0 {
		t.Skip("the stage yardstick of .ci/run sets -sites")
	}
	var mu sync.Mutex
	counts := map[string]int{}
	t.Cleanup(func() {
		fmt.Print(report(counts))
		if *firstSeed == 0 && *numSites == stageSites {
			checkCeilings(t, counts)
		}
	})
	for seed := *firstSeed; seed < *firstSeed+*numSites; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			s := drawSite(seed)
			classes, last := s.classify(t, seed)
			t.Logf("%v: %q%s", s, classes, last.details)
			if slices.Contains(classes, classUnexcused) {
				t.Errorf("users fare worse than with a plain proxy in each of %d runs; in the last: %v", repeats, s.unexcused(last.worse))
			}
			mu.Lock()
			defer mu.Unlock()
			for _, class := range classes {
				counts[class]++
			}
		})
	}
}

// classify returns the classes that the site is in at every repeat, and its last comparison.
func (s site) classify(t *testing.T, seed uint64) (classes []string, last comparison) {
	last = s.compare(t, seed)
	classes = s.classesOf(last)
	for run := 1; run < repeats && len(classes) > 0; run++ {
		last = s.compare(t, seed)
		again := s.classesOf(last)
		classes = slices.DeleteFunc(classes, func(class string) bool { return !slices.Contains(again, class) })
	}
	return classes, last
}

func (s site) classesOf(c comparison) []string {
	isIn := map[string]bool{
		classWorse:          len(c.worse) > 0,
		classWorseByWaiting: slices.ContainsFunc(c.worse, harm.isWait),
		classWorseByLosses:  slices.ContainsFunc(c.worse, harm.isLoss),
		classUnexcused:      len(s.unexcused(c.worse)) > 0,

		classBetter:          len(c.better) > 0,
		classBetterByWaiting: slices.ContainsFunc(c.better, harm.isWait),
		classBetterByLosses:  slices.ContainsFunc(c.better, harm.isLoss),
	}
	for _, h := range c.worse {
		if name := s.exceptionFor(h); name != "" {
			isIn[name] = true
		}
	}
	maps.DeleteFunc(isIn, func(_ string, is bool) bool { return !is })
	return slices.Sorted(maps.Keys(isIn))
}

func checkCeilings(t *testing.T, counts map[string]int) {
	for _, e := range exceptions {
		if counts[e.name] > e.ceiling {
			t.Errorf("%d sites are worse because %s, want at most %d", counts[e.name], e.name, e.ceiling)
		}
	}
}

func report(counts map[string]int) string {
	var text strings.Builder
	fmt.Fprintf(&text, "Of %d sites, compared with a plain proxy in %d runs:\n", *numSites, repeats)
	for _, class := range []string{
		classBetter, classBetterByWaiting, classBetterByLosses, classWorse, classWorseByWaiting, classWorseByLosses, classUnexcused,
	} {
		fmt.Fprintf(&text, "%5d are %s\n", counts[class], class)
	}
	for _, e := range exceptions {
		fmt.Fprintf(&text, "%5d are worse because %s\n", counts[e.name], e.name)
	}
	return text.String()
}
