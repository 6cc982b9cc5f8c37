package backup

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/comet/store/jetstream"
	"github.com/halleycomet/halley/internal/store/natslog"
)

// A stream has no folder in which the store's own log could be saved.
func TestStreamDoesNotReplaceALogBesideWhichItDoesNotFit(t *testing.T) {
	t.Parallel()
	s := newNATS(t, &server.Options{JetStreamMaxStore: 3 << 20})
	s.fill(20, func(cfg *jetstream.Config) { cfg.MaxBytes = 2 << 20 })
	want, stream := s.records(), new(bytes.Buffer)
	must(Send(t.Context(), Running(s.Address), stream, noProgress))
	f := must(Receive(stream, t.TempDir(), noProgress))
	defer f.Close()
	mustFail(t, s.restore(f, true), "restore from a file")
	s.mustHave(want)
}

// A nightly job that still names the old directory must not replace newer backups by it.
func TestStoppedDirectoryOfAClosedLogIsNotBackedUp(t *testing.T) {
	t.Parallel()
	for state, want := range map[string]error{natslog.Moved: natslog.ErrMoved, natslog.Restoring: natslog.ErrRestoring} {
		s := nodeOn(t, agedDirectory(t, time.Hour))
		mustDo(t, s.alter(s.link().closed(s.info().Config, state)))
		s.stop()
		if _, err := saveStopped(t, s.dir, noProgress); !errors.Is(err, want) {
			t.Errorf("%s: got the error %v, want %v", state, err, want)
		}
	}
}

// For some minutes after a restore, the log also has a wish for no limit.
func TestRetentionIsKnownSoonAfterAnotherRestore(t *testing.T) {
	t.Parallel()
	f, old := must(saveStopped(t, agedDirectory(t, 4*day, 3*day, time.Hour), noProgress)), &js.StreamInfo{Config: defaultLog.NewStream(1)}
	old.Config.Metadata[natslog.WishesKey] = fmt.Sprintf(`[{"age":%d},{"age":%d}]`, int64(math.MaxInt64), 2*day)
	if expired, err := new(link).checkRetention(f, old, func(string) {}); expired != 2 || err != nil {
		t.Errorf("got %d expired messages and the error %v, want 2", expired, err)
	}
}

// The operator's name for the new store leads to that of another site from the comet's machine.
func TestCometDoesNotFollowToAnotherLogOfTheSameName(t *testing.T) {
	t.Parallel()
	from, to, other := newNATS(t, &server.Options{}), newNATS(t, &server.Options{}), newNATS(t, &server.Options{})
	logs, observe := observed()
	comet := from.fill(3, observe)
	other.fill(1)
	must(Move(t.Context(), from.Address, to.Address, other.URLs[0], noProgress))
	awaitCannotFollow(t, comet, logs)
}
