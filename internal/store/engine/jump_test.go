package engine

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/nats-io/nats.go"
	js "github.com/nats-io/nats.go/jetstream"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/internal/store/natslog"
	"github.com/halleycomet/halley/internal/test/storetest"
)

var defaultLog = natslog.LayoutOf(natslog.DefaultName)

func apiOf(t *testing.T, e *Engine) js.JetStream {
	t.Helper()
	conn, err := nats.Connect("", nats.InProcessServer(e), nats.Timeout(storetest.Patience), nats.NoReconnect())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	api, err := js.New(conn, js.WithDefaultTimeout(storetest.Patience))
	if err != nil {
		t.Fatal(err)
	}
	return api
}

// stoppedNodeWith returns a node whose log has these messages, from the sequence number 101 on.
func stoppedNodeWith(t *testing.T, messages ...string) Config {
	t.Helper()
	cfg := Config{Dir: t.TempDir()}
	e, stop := mustStart(t, cfg)
	defer stop()
	api, stream := apiOf(t, e), defaultLog.NewStream(101)
	stream.Replicas = 1
	if _, err := api.CreateStream(t.Context(), stream); err != nil {
		t.Fatal(err)
	}
	for _, m := range messages {
		if _, err := api.Publish(t.Context(), defaultLog.Log+"a", []byte(m)); err != nil {
			t.Fatal(err)
		}
	}
	return cfg
}

func TestNodeThatCannotSaveItsJumpServesWithoutOne(t *testing.T) {
	t.Parallel()
	cfg := stoppedNodeWith(t, "kept")
	core, logged := observer.New(zap.WarnLevel)
	cfg.Log = zap.New(core)
	// NATS writes the metadata to this name first, which now fails as on a full disk.
	if err := os.MkdirAll(filepath.Join(cfg.Dir, streamsDir, defaultLog.Stream, "meta.inf.tmp", "taken"), 0o700); err != nil {
		t.Fatal(err)
	}
	e, _ := mustStart(t, cfg)
	if logged.FilterMessageSnippet("starts without a jump").Len() != 1 {
		t.Errorf("got the log %v, want a warning that there is no jump", logged.All())
	}
	stream, err := apiOf(t, e).Stream(t.Context(), defaultLog.Stream)
	if err != nil {
		t.Fatal(err)
	}
	if info := stream.CachedInfo(); info.State.Msgs != 1 || info.Config.Metadata[natslog.JumpsKey] != "" {
		t.Errorf("got %d messages and the metadata %v, want 1 and no jump", info.State.Msgs, info.Config.Metadata)
	}
}
