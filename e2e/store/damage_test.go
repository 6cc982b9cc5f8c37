//go:build e2e && full

package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/storetest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const (
	logBlocks  = "jetstream/$G/streams/*/msgs/*.blk"
	raftBlocks = "jetstream/$SYS/_js_/S-*/msgs/*.blk"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startWithOrders starts three nodes that all have the orders 0 to 8. Those from 3 to 5 are one list, and so one record if
// the log is packed.
func startWithOrders(t *testing.T, kind cloud.LogKind) (nodes []*node, s store.Store, orders []store.Record) {
	nodes = startNodes(t, t.TempDir(), t.TempDir(), t.TempDir())
	kind.Create(t, nodes[0].addr, "former", func() {
		s = connect(t, nodes, "former")
		storetest.Span(t, s)
	})
	ctx, cancel := context.WithTimeout(t.Context(), storetest.Patience)
	defer cancel()
	for _, size := range []int{1, 1, 1, 3, 1, 1, 1} {
		var list []store.Entry
		for i := range size {
			key := fmt.Sprint("order-", len(orders)+i)
			list = append(list, store.Entry{Key: key, Record: store.Record{Channel: "/orders", Message: fmt.Appendf(nil, `{"data":%q}`, key)}})
		}
		for len(list) > 0 {
			positions, _, err := s.(store.Batcher).AppendBatch(ctx, list)
			must(t, err)
			for _, position := range positions {
				list[0].Record.Position = position
				orders, list = append(orders, list[0].Record), list[1:]
			}
		}
	}
	for _, n := range nodes {
		n.findText(t, logBlocks, "order-8")
	}
	healthy(t, nodes...)
	return nodes, s, orders
}

// findText waits until one of the node's files has a text.
func (n *node) findText(t *testing.T, files, text string) (path string, offset int64) {
	t.Helper()
	testenv.Until(t, storetest.Patience, text+" at "+n.name, func() bool {
		paths, _ := filepath.Glob(filepath.Join(n.dir, files))
		for _, path = range paths {
			data, _ := os.ReadFile(path)
			offset = int64(bytes.Index(data, []byte(text)))
			if offset >= 0 {
				return true
			}
		}
		return false
	})
	return path, offset
}

func (n *node) awaitLog(t *testing.T, text string) {
	t.Helper()
	testenv.Until(t, storetest.Patience, n.name+" to log "+text, func() bool { return strings.Contains(n.Log(), text) })
}

func flipBit(path string, offset int64) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteAt([]byte("O"), offset)
	return errors.Join(err, f.Close())
}

func TestDamagedNodeCopiesFromItsPeers(t *testing.T) {
	t.Parallel()
	cloud.ForEachLogKind(t, testDamagedNode)
}

func testDamagedNode(t *testing.T, kind cloud.LogKind) {
	stop := func(p *proc.Process) { p.Stop(proc.Patience) }
	for name, c := range map[string]struct {
		end         func(*proc.Process)
		files, text string
		harm        func(path string, offset int64) error
	}{
		"a bit, while it leads": {nil, logBlocks, "order-4", flipBit},
		"a cut file":            {stop, logBlocks, "order-4", os.Truncate},
		"a missing file":        {stop, logBlocks, "order-4", func(path string, _ int64) error { return os.Remove(path) }},
		"a bit of the Raft log": {(*proc.Process).Kill, raftBlocks, "order-4", flipBit},
		"a cut snapshot":        {stop, "jetstream/$SYS/_js_/_meta_/snapshots/*", "", os.Truncate},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nodes, s, orders := startWithOrders(t, kind)
			n, _ := roles(t, nodes)
			if c.end != nil {
				c.end(n.Process)
			}
			must(t, c.harm(n.findText(t, c.files, c.text)))
			if c.end != nil {
				n.start(t)
			}
			storetest.Same(t, "Read", storetest.ReadAll(t, s, orders[0].Position-1, "/orders"), orders)
			n.awaitLog(t, "copies the log from the other nodes")
			n.findText(t, "damaged/*/jetstream/$G/streams/*/meta.inf", "halley")
			n.findText(t, logBlocks, "order-4")
			healthy(t, nodes...)
		})
	}
}

func TestThreeDamagedNodesWaitForTheOperator(t *testing.T) {
	t.Parallel()
	cloud.ForEachLogKind(t, testThreeDamagedNodes)
}

func testThreeDamagedNodes(t *testing.T, kind cloud.LogKind) {
	nodes, s, orders := startWithOrders(t, kind)
	for _, n := range nodes {
		n.Stop(proc.Patience)
		must(t, flipBit(n.findText(t, logBlocks, "order-4")))
	}
	for _, n := range nodes {
		n.start(t)
	}
	for _, n := range nodes {
		n.awaitLog(t, "does not serve until it can copy")
		n.findText(t, logBlocks, "Order-4")
		if n.check(t) == nil {
			t.Errorf("%s is healthy", n.name)
		}
	}

	for _, n := range nodes {
		n.Stop(proc.Patience)
	}
	must(t, os.WriteFile(filepath.Join(nodes[0].dir, "mend"), nil, 0o600))
	nodes[1].dir, nodes[2].dir = t.TempDir(), t.TempDir()
	for _, n := range nodes {
		n.start(t)
	}
	for _, n := range nodes {
		n.findText(t, logBlocks, "order-8")
	}
	healthy(t, nodes...)
	first, last := 4, 4 // the orders in the damaged record
	if kind == cloud.Packed {
		first, last = 3, 5
	}
	storetest.Same(t, "Read", storetest.ReadAll(t, s, orders[last].Position, "/orders"), orders[last+1:])
	for i := first; i <= last; i++ {
		// The Raft log may still have had the record.
		page, err := s.Read(t.Context(), store.Query{After: orders[i-1].Position, Channel: "/orders"})
		if !errors.Is(err, store.ErrExpired) {
			storetest.Same(t, "Read without a gap", page.Records, orders[i:i+1])
		}
	}
}
