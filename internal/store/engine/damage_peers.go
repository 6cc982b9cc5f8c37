package engine

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"go.uber.org/zap"
	"golang.org/x/time/rate"

	"github.com/halleycomet/halley/internal/store/natslog"
)

// awaitPeers returns when a damaged node may begin anew. Meanwhile its server runs without JetStream and without clients,
// only to reach the other nodes.
func (e *Engine) awaitPeers(ctx context.Context) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	n, err := e.startServer(ctx, fail, false)
	if err != nil {
		return err
	}
	defer n.stop()
	warning := rate.Sometimes{Interval: time.Minute}
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(checkPeriod):
		}
		err := e.checkCanCopyFromPeers(ctx, n.conn)
		if err == nil {
			return nil
		}
		warning.Do(func() {
			e.cfg.Log.Error("store is damaged, and does not serve until it can copy from the other nodes", zap.Error(err))
		})
	}
}

// checkCanCopyFromPeers wants both other nodes healthy: either may be the only one that shares a confirmed record with this one.
// It allows one set of damaged files at a time, or a failing disk would fill up with them.
func (e *Engine) checkCanCopyFromPeers(ctx context.Context, conn *nats.Conn) error {
	if earlier, _ := fs.Glob(os.DirFS(e.cfg.Dir), damagedDir+"/*/"+natsDir); len(earlier) > 0 {
		return fmt.Errorf("this node was damaged before: check its disk, and remove %s", filepath.Join(e.cfg.Dir, damagedDir))
	}
	return e.checkPeers(ctx, conn)
}

// checkPeers fails unless both other nodes are healthy.
func (e *Engine) checkPeers(ctx context.Context, conn *nats.Conn) error {
	ctx, cancel := context.WithTimeout(ctx, 2*checkPeriod)
	defer cancel()
	for _, entry := range e.cfg.Nodes {
		name, _, _ := strings.Cut(entry, "=")
		if name == e.cfg.Name {
			continue
		}
		if err := askHealth(ctx, conn, natslog.NodePrefix+name); err != nil {
			return fmt.Errorf("node %s is not healthy: %w", name, err)
		}
	}
	return nil
}
