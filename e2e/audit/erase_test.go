//go:build e2e && full

package audit

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

// Between the faults, messages are erased. The command or a node is killed meanwhile, and no client may get a gap.
func TestSeedsWithErasures(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+4; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			audit(t, seed, []string{peer.JavaScript()}, story{[]int{1, 3}[seed%2], playErasures})
		})
	}
}

func playErasures(s *site, l *ledger, devices []device, random *rand.Rand) (faults int) {
	o := operator{site: s, ledger: l}
	for round := range 4 {
		faults += newPlan(s, l, devices, random, 6*time.Second, round == 0).play()
		o.repeat("store-erase", o.urls(), "--user", "nobody") // All nodes are back then.
		args, victim := append([]string{"store-erase", o.urls()}, l.pickToErase(random)...), pick(random, o.nodes)
		ctx, kill := context.WithCancel(s.t.Context())
		cmd := exec.CommandContext(ctx, proc.Program(s.t, "comet"), args...)
		cmd.Env = o.Env()
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			out, err := cmd.CombinedOutput()
			l.trace.Println("OPERATOR", args, string(out), err)
		}()
		awaitMoment(random, victim, ended)
		if round%2 == 0 {
			kill()
		} else {
			victim.kill()
			victim.start()
		}
		<-ended
		kill()
		o.repeat(args...)
	}
	return faults + 4
}

// awaitMoment returns at a random time of an erasure, or else soon after a node has deleted the former log.
func awaitMoment(random *rand.Rand, node *server, ended <-chan struct{}) {
	moment, pause := time.After(time.Duration(random.IntN(3000))*time.Millisecond), time.Duration(random.IntN(200))*time.Millisecond
	for pace := time.Tick(2 * time.Millisecond); ; {
		select {
		case <-moment:
			return
		case <-ended:
			return
		case <-pace:
		}
		if _, err := os.Stat(filepath.Join(node.dir, "jetstream/$G/streams/halley-default")); err != nil {
			moment, pace = time.After(pause), nil
		}
	}
}

// pickToErase notes a tenth of the confirmed messages as erased, and returns the flags that name them.
func (l *ledger) pickToErase(random *rand.Rand) (flags []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	flags = []string{"--user", "nobody"} // Nothing may be confirmed yet.
	random = rand.New(rand.NewPCG(random.Uint64(), 0))
	for id, p := range l.publishes {
		if p.Position > 0 && random.IntN(10) == 0 {
			p.Erased = true
			l.publishes[id], flags = p, append(flags, "--position", fmt.Sprint(p.Position))
		}
	}
	return flags
}
