package engine

import (
	"bytes"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/halleycomet/halley/internal/store/natslog"
	"github.com/halleycomet/halley/internal/store/pack"
	"github.com/halleycomet/halley/internal/test/storetest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// A request is stored whole, or refused.
func FuzzParseAppend(f *testing.F) {
	entry := pack.Append(nil, pack.KeyOf("k"), "a.b", "origin", "user", []byte("{}"))
	for _, entries := range [][]byte{entry, entry[1:], append([]byte{0}, entry...), bytes.Repeat(entry, natslog.MaxBatchRecords+1)} {
		f.Add(append([]byte("halley-default LOG "), entries...))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		r, err := parseAppend(&nats.Msg{Data: data})
		if err != nil || len(r.entries) == 0 {
			return
		}
		again := []byte(r.stream + " " + r.log + " ")
		for _, e := range r.entries {
			again = append(again, e.Raw...)
		}
		if !bytes.Equal(again, data) || len(r.entries) > natslog.MaxBatchRecords {
			t.Fatalf("%q is read as %d entries: %q", data, len(r.entries), again)
		}
	})
}

// A comet may not have heard yet that a restore has replaced its log.
func TestAppendToAFormerLogIsNeitherStoredNorConfirmed(t *testing.T) {
	t.Parallel()
	e, _ := mustStart(t, Config{Dir: t.TempDir()})
	api := apiOf(t, e)
	for name, log := range map[string]string{"packed": "former", "unpacked": "present"} {
		names := natslog.LayoutOf(name)
		cfg := names.NewStream(101)
		cfg.Replicas, cfg.Metadata[natslog.LogKey] = 1, "present"
		if name == "packed" {
			natslog.BeginWithPacks(&cfg)
		}
		stream, err := api.CreateStream(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		request := pack.Append([]byte(names.Stream+" "+log+" "), pack.KeyOf("k"), "a", "", "", []byte("{}"))
		response, err := api.Conn().Request(natslog.AppendSubject(e.serving.Load().Name()), request, storetest.Patience)
		if err != nil {
			t.Fatal(err)
		}
		if info, err := stream.Info(t.Context()); err != nil || info.State.Msgs > 0 || strings.HasPrefix(string(response.Data), natslog.Appended) {
			t.Errorf("%s: got %q, then %+v and %v; want a refusal and an empty log", name, response.Data, info, err)
		}
	}
}

// A request that waited behind a stalled write must not be stored long after its comet has reported it as in doubt.
func TestRequestIsAbandonedWhenItsCometHasGivenUp(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		r, err := parseAppend(&nats.Msg{Data: pack.Append([]byte("halley-default LOG "), pack.KeyOf("k"), "a", "", "", nil)})
		if time.Sleep(requestLife); err != nil || r.IsAbandoned() {
			t.Fatalf("the request is abandoned too early, or has the error %v", err)
		}
		if time.Sleep(time.Millisecond); !r.IsAbandoned() {
			t.Error("the request still waits")
		}
	})
}

func TestStalledLeaderDropsRequestsBeyondItsLimitAndTakesTheirRepeats(t *testing.T) {
	t.Parallel()
	cfg := Config{Dir: t.TempDir()}
	e, _ := mustStart(t, cfg)
	api, log := apiOf(t, e), defaultLog.NewStream(101)
	log.Replicas = 1
	natslog.BeginWithPacks(&log)
	stream, err := api.CreateStream(t.Context(), log)
	if err != nil {
		t.Fatal(err)
	}
	conn, writers := api.Conn(), packers{dropped: new(atomic.Uint64)}
	if err := writers.answerAppends(t.Context(), conn, "stalled", newLogSet(cfg)); err != nil {
		t.Fatal(err)
	}
	const size = 4 << 20
	subject := natslog.AppendSubject("stalled")
	requestOf := func(key string) []byte {
		return pack.Append(fmt.Appendf(nil, "%s %s ", log.Name, log.Metadata[natslog.LogKey]), pack.KeyOf(key), "a", "", "", make([]byte, size))
	}
	mustConfirm := func(key string) {
		testenv.Until(t, storetest.Patience, "a confirmation of "+key, func() bool {
			response, err := conn.Request(subject, requestOf(key), time.Second)
			return err == nil && bytes.HasPrefix(response.Data, []byte(natslog.Appended))
		})
	}
	mustConfirm("first")

	writers.mu.Lock()
	p := writers.byStream[log.Name]
	writers.mu.Unlock()
	p.mu.Lock() // The next write stalls.
	repeated := requestOf("repeated")
	for sent := 0; sent < 2*waitingAppendBytes && writers.dropped.Load() == 0; sent += size {
		_, _ = conn.Request(subject, repeated, time.Millisecond)           // There is no response yet.
		_, _ = conn.Request(subject, []byte("no log"), storetest.Patience) // This response shows that the former request is queued.
	}
	p.mu.Unlock()
	if writers.dropped.Load() == 0 {
		t.Errorf("no request was dropped, although twice the limit of %d bytes was sent", waitingAppendBytes)
	}

	mustConfirm("repeated")
	if info, err := stream.Info(t.Context()); err != nil || info.State.Msgs != 2 {
		t.Errorf("got %+v and %v, want each of the two messages once", info, err)
	}
}
