//go:build e2e && full

package audit

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/judge"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/store/engine"
	"github.com/halleycomet/halley/internal/store/natslog"
	"github.com/halleycomet/halley/internal/store/pack"
	"github.com/halleycomet/halley/internal/test/storetest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const (
	// A node treats the blocks at both ends of its log differently from those between, so the old messages fill more than three.
	oldMessages, oldBlocks = 7000, 3
	erasures               = 3
)

// Between the faults, messages are erased by position, by channel and by user, while the command or nodes are killed, or the power
// fails. No client may get a gap, and after each command that succeeds no file may have an erased message.
func TestSeedsWithErasures(t *testing.T) {
	testenv.Need(t, "strace")
	testenv.Need(t, "root") // Others may not be allowed to trace a running node.
	for seed := *firstSeed; seed < *firstSeed+20; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			e := &eraser{named: map[string][]string{}, erased: map[string]bool{}}
			audit(t, seed, []string{peer.JavaScript()}, story{storeNodes: []int{1, 3}[seed%2], restore: e.restoreOldLog, play: e.play})
		})
	}
}

// eraser is an operator who erases messages.
type eraser struct {
	operator
	random *rand.Rand
	named  map[string][]string // the ids of the messages that have such a name in their channel, or as their user
	erased map[string]bool     // ids
	names  []string            // those that were erased
}

// nameFor returns the name of the user and the channels that an erasure selects.
func nameFor(round int) string { return fmt.Sprint("to-be-erased-", round) }

// restoreOldLog gives the store a log in which each block has both kinds of record.
func (e *eraser) restoreOldLog(s *site, l *ledger, random *rand.Rand, isUnpacked bool) {
	e.operator, e.random = operator{site: s, ledger: l}, random
	var ids []string
	file, positions := cloud.Backup{
		Messages: oldMessages, Kinds: slices.Repeat([]cloud.LogKind{cloud.Unpacked, cloud.Packed}, 5),
		Message: func(int) store.Record {
			id, r := l.beginPublish("old"), store.Record{Channel: "/old/room", User: "somebody"}
			switch name := nameFor(random.IntN(erasures)); random.IntN(10) {
			case 0:
				r.Channel, e.named[name] = "/old/"+name, append(e.named[name], id)
			case 1:
				r.User, e.named[name] = name, append(e.named[name], id)
			}
			// Each sector of a message has its id, so that the search also finds one that was only partly overwritten.
			padding := strings.Repeat(fmt.Sprintf("%200q,", id), random.IntN(42))
			r.Message, ids = fmt.Appendf(nil, `{"channel":%q,"data":%q,"padding":[%s0]}`, r.Channel, id, padding), append(ids, id)
			return r
		},
	}.Write(s.t)
	for i, id := range ids { // Unlike confirmPublish, this gives no client such a position to begin at.
		l.publishes[id] = judge.Publish{Confirmed: true, Position: positions[i]}
	}
	e.awaitNodes()
	e.repeat("store-restore", e.urls(), file)
	if isUnpacked {
		e.stopPacking()
	}
	for _, n := range e.nodes {
		prefix := natslog.LayoutOf("default").Log
		for _, subject := range []string{prefix + pack.Token, prefix + "old.room"} {
			if found := storetest.FilesWith(n.blocksDir(), subject); len(found) <= oldBlocks {
				s.t.Fatalf("only %q have records with the subject %s, want more than %d blocks", found, subject, oldBlocks)
			}
		}
	}
}

// stopPacking makes each new message a record of its own. A single node packs again from its next start.
func (e *eraser) stopPacking() {
	conn, stream := e.connect(e.nodes[0]), natslog.LayoutOf("default").Stream
	defer conn.Close()
	proc.Until(e.t, *patience, "the log takes no packs", func() error {
		ctx, cancel := context.WithTimeout(e.t.Context(), maxNetworkDelay)
		defer cancel()
		var info js.StreamInfo
		if err := natslog.Call(ctx, conn, "INFO", stream, nil, &info); err != nil {
			return err
		}
		return cmp.Or(natslog.SetPacked(&info, false, time.Now()), natslog.Call(ctx, conn, "UPDATE", stream, info.Config, nil))
	})
}

// connect returns a connection that closes when the node stops its NATS.
func (e *eraser) connect(n *server) (conn *nats.Conn) {
	address := natslog.Address{URLs: []string{"nats://" + n.addr}, Secrets: []string{e.Secret}}
	proc.Until(e.t, *patience, n.name+" takes connections", func() (err error) {
		conn, err = address.Dial(e.t.Context(), 0, func(error) {}, nats.PingInterval(*patience))
		return err
	})
	return conn
}

func (e *eraser) awaitNodes() {
	for _, n := range e.nodes {
		proc.Until(e.t, *patience, n.name+" is healthy", func() error {
			ctx, cancel := context.WithTimeout(e.t.Context(), maxNetworkDelay)
			defer cancel()
			return engine.Check(ctx, n.addr, []string{e.Secret})
		})
	}
}

func (e *eraser) play(s *site, l *ledger, devices []device, random *rand.Rand) (faults int) {
	for round, interrupt := range e.drawInterruptions() {
		faults += newPlan(s, l, devices, random, 4*time.Second, round == 0).play()
		args := append([]string{"store-erase", e.urls()}, e.selectMessages(nameFor(round))...)
		e.awaitNodes()
		for _, n := range e.nodes {
			if len(e.findErased(n)) == 0 {
				s.t.Fatalf("the search finds nothing at %s even before the erasure", n)
			}
		}
		command := interrupt(func() *proc.Process {
			return proc.Start(s.t, proc.Spec{Name: "store-erase", Path: proc.Program(s.t, "comet"), Args: args, Env: e.Env()})
		})
		status := command.Wait(*patience)
		l.trace.Println("OPERATOR", args, status, command.Log())
		if status != 0 {
			e.repeat(args...)
		}
		e.checkFiles(fmt.Sprintf("after erasure %d, whose first command had the status %d", round, status))
	}
	killAll(e.nodes) // What a node writes again from its Raft log must not bring a message back either.
	startAll(e.nodes)
	e.awaitNodes()
	e.checkFiles("after a last kill of all nodes")
	return faults + erasures + 1
}

// selectMessages notes as erased the messages with a name, and a tenth of the others that were confirmed. It returns the flags for that.
func (e *eraser) selectMessages(name string) (flags []string) {
	for range 3 { // Clients subscribe to this channel.
		id := e.ledger.beginPublish("operator")
		proc.Until(e.t, *patience, "a message to be erased", func() error {
			return postMessage(e.t.Context(), e.site, e.ledger, e.balancer.addr, "/chat/"+name, id)
		})
		e.named[name] = append(e.named[name], id)
	}
	flags, e.names = []string{"--user", name, "--channel", "/old/" + name, "--channel", "/chat/" + name}, append(e.names, name)
	selected, l := slices.Clone(e.named[name]), e.ledger
	random := rand.New(rand.NewPCG(e.random.Uint64(), 0)) // The number of messages must not change the further faults.
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, p := range l.publishes {
		if p.Position > 0 && random.IntN(10) == 0 {
			selected, flags = append(selected, id), append(flags, "--position", fmt.Sprint(p.Position))
		}
	}
	for _, id := range selected {
		p := l.publishes[id]
		p.Erased = true
		l.publishes[id], e.erased[id] = p, true
	}
	return flags
}

// checkFiles ends the test if a node has anything of an erased message, or has taken an interrupted write for damage.
func (e *eraser) checkFiles(when string) {
	for _, n := range e.nodes {
		for path, texts := range e.findErased(n) {
			e.t.Errorf("%s, %s has %d erased texts, such as %q", when, path, len(texts), texts[:min(8, len(texts))])
		}
		if _, err := os.Stat(filepath.Join(n.dir, "damaged")); err == nil {
			e.t.Errorf("%s, %s has found damage", when, n)
		}
	}
	if e.t.Failed() {
		e.t.FailNow()
	}
}

// findErased returns the erased ids and names in each file of a node that has any.
func (e *eraser) findErased(n *server) map[string][]string {
	found := map[string][]string{}
	_ = filepath.WalkDir(n.dir, func(path string, entry fs.DirEntry, err error) error {
		var data []byte
		if err == nil && entry.Type().IsRegular() {
			data, _ = os.ReadFile(path) // The node is running, and may just have deleted it.
		}
		texts := map[string]bool{}
		for quoted := range bytes.SplitSeq(data, []byte(`"`)) {
			if e.erased[string(quoted)] {
				texts[string(quoted)] = true
			}
		}
		for _, name := range e.names {
			if bytes.Contains(data, []byte(name)) {
				texts[name] = true
			}
		}
		if len(texts) > 0 {
			found[path] = slices.Sorted(maps.Keys(texts))
		}
		return nil
	})
	return found
}
