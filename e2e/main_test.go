// Package e2e tests Halley from outside: the two programs as processes, driven
// over sockets and signals, with clients that repair nothing. The tests with
// other people's clients and servers are in the directories beside it.
//
// Without a build tag, only one run through a kill is made here, and a few quick checks in the other
// directories. The rest needs the tag e2e; limits on time and memory need bounds and full as well. The
// benchmarks' small runs and the older versions of other projects need full.
//
// Tests under load, and those that stop a process for a time, run one by one; the others are parallel.
//
// What a comet did is read from that comet's own counters. A test waits for a condition, with a
// deadline, unless the time that passes is itself what is tested.
package e2e

import (
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

func TestMain(m *testing.M) { proc.Main(m) }
