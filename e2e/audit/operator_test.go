//go:build e2e && full

package audit

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/e2e/internal/cut"
	"github.com/halleycomet/halley/e2e/internal/judge"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/store/backup"
	"github.com/halleycomet/halley/internal/store/natslog"
)

// Between its faults, a store of one node moves to three under its comets, is backed up, and is restored while a node dies.
// Only the restore may cause a gap.
func TestSeedsWithStoreCommands(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+4; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			audit(t, seed, []string{peer.JavaScript()}, story{storeNodes: 1, play: playStoreCommands})
		})
	}
}

func playStoreCommands(s *site, l *ledger, devices []device, random *rand.Rand) (faults int) {
	o := operator{s, l, filepath.Join(s.t.TempDir(), "backup")}
	playWithBackups := func(withActions bool) {
		p, over := newPlan(s, l, devices, random, 15*time.Second, withActions), make(chan struct{})
		var backups sync.WaitGroup
		backups.Go(func() {
			for pace := time.Tick(3 * time.Second); ; {
				select {
				case <-over:
					return
				case <-pace:
					_, _ = o.backUp(o.urls()) // the faults may leave no store
				}
			}
		})
		faults += p.play()
		close(over)
		backups.Wait()
	}
	playWithBackups(true)
	o.moveToThreeNodes(func() { faults += newPlan(s, l, devices, random, 5*time.Second, false).play() })
	playWithBackups(false)
	restore := o.backUpThroughAnElection()
	faults += newPlan(s, l, devices, random, 5*time.Second, false).play()
	o.restoreThroughADeath(restore, pick(random, o.nodes))
	playWithBackups(false)
	return faults
}

// operator runs the store's commands.
type operator struct {
	*site
	ledger *ledger
	file   string
}

func (o operator) urls() string {
	var urls []string
	for _, n := range o.nodes {
		urls = append(urls, "nats://"+n.addr)
	}
	return strings.Join(urls, ",")
}

func (o operator) run(args ...string) (s backup.Summary, err error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(o.t.Context(), proc.Program(o.t, "comet"), append(args, "--json")...)
	cmd.Env, cmd.Stderr = o.Env(), &stderr
	out, err := cmd.Output()
	o.ledger.trace.Println("OPERATOR", args, string(out), err, stderr.String())
	if err != nil {
		return s, fmt.Errorf("%v: %w: %s", args, err, &stderr)
	}
	return s, json.Unmarshal(out, &s)
}

// repeat runs a command until it succeeds, since the store may still be recovering from the faults.
func (o operator) repeat(args ...string) {
	proc.Until(o.t, *patience, args[0], func() error {
		_, err := o.run(args...)
		return err
	})
}

func (o operator) backUp(urls string) (judge.Restore, error) {
	began, confirmed := time.Now(), o.ledger.highestPosition()
	s, err := o.run("store-backup", urls, o.file)
	if err == nil && (s.LastPosition < confirmed || s.HasHoles) {
		o.t.Errorf("after %d was confirmed, a backup has %+v", confirmed, s)
	}
	return judge.Restore{BackupBegan: began, LastPosition: s.LastPosition}, err
}

// moveToThreeNodes gives the comets the new setting only when they have followed the log, and meanwhile has returned.
func (o operator) moveToThreeNodes(meanwhile func()) {
	old := o.urls()
	o.startStore(3)
	o.repeat("store-move", old, o.urls())
	for _, m := range o.comets {
		proc.Until(o.t, *patience, m.name+" follows the log", func() error {
			return postMessage(o.t.Context(), o.site, o.ledger, m.addr, channels[0], o.ledger.beginPublish("moved"))
		})
	}
	meanwhile()
	for _, m := range o.comets {
		m.storeFlags = o.storeFlags(m)
		m.kill()
		m.start()
	}
}

// backUpThroughAnElection kills the store's leader when the first records have reached the command.
func (o operator) backUpThroughAnElection() judge.Restore {
	leader := o.findLeader()
	kill := sync.OnceFunc(leader.kill)
	var urls []string
	for _, n := range o.nodes {
		link, passed := cut.New(o.t, n.addr), 0
		link.FromComet(func(b []byte) int {
			if passed += len(b); passed > 16<<10 {
				kill()
			}
			return len(b)
		})
		urls = append(urls, "nats://"+link.Addr())
	}
	restore, err := o.backUp(strings.Join(urls, ","))
	if err != nil || !leader.process.Ended() {
		o.t.Fatalf("the backup gives %v; the leader was killed: %t", err, leader.process.Ended())
	}
	leader.start()
	return restore
}

// findLeader returns the leader when it hears from both other nodes.
func (o operator) findLeader() (leader *server) {
	address := natslog.Address{URLs: strings.Split(o.urls(), ","), Secrets: []string{o.Secret}}
	proc.Until(o.t, *patience, "the store's leader", func() error {
		conn, err := address.Dial(o.t.Context(), 0, func(error) {})
		if err != nil {
			return err
		}
		defer conn.Close()
		ctx, cancel := context.WithTimeout(o.t.Context(), maxNetworkDelay)
		defer cancel()
		var info js.StreamInfo
		if err := cmp.Or(natslog.Call(ctx, conn, "INFO", "halley-default", nil, &info), natslog.CheckLeader(&info)); err != nil {
			return err
		}
		if natslog.CountMissingNodes(&info) > 0 {
			return errors.New("a node is missing")
		}
		leader = o.nodes[slices.IndexFunc(o.nodes, func(n *server) bool { return strings.HasSuffix(info.Cluster.Leader, n.name) })]
		return nil
	})
	return leader
}

// restoreThroughADeath kills a node when the old log is gone. It returns only after the other two have the backup.
func (o operator) restoreThroughADeath(r judge.Restore, victim *server) {
	o.findLeader()
	r.Began = time.Now()
	r.NextPosition = uint64(r.Began.UnixMicro())
	restored := make(chan struct{})
	var killing sync.WaitGroup
	killing.Go(func() {
		for pace := time.Tick(10 * time.Millisecond); ; {
			select {
			case <-restored:
				o.t.Errorf("%s has not been killed during the restore", victim)
				return
			case <-o.t.Context().Done():
				return
			case <-pace:
			}
			if _, err := os.Stat(filepath.Join(victim.dir, "jetstream/$G/streams/halley-default")); err != nil {
				victim.kill()
				return
			}
		}
	})
	o.repeat("store-restore", "--replace", o.urls(), o.file)
	r.Ended = time.Now()
	o.ledger.noteRestore(r)
	close(restored)
	killing.Wait()
	victim.start()
}
