package comet_test

import (
	"errors"
	"log/slog"
	"os"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/comet"
)

// The comet's log goes to the program's slog.Logger, which decides on level and format.
func ExampleZapLogger() {
	logger := slog.New(slog.NewTextHandler(os.Stdout, &slog.HandlerOptions{
		ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
			if a.Key == slog.TimeKey {
				return slog.Attr{}
			}
			return a
		},
	}))
	cfg := comet.DefaultConfig()
	cfg.Log = comet.ZapLogger(logger)

	// As the comet would:
	log := cfg.Log.Named("comet").With(zap.String("name", "a"))
	log.Debug("refused")
	log.Info("drained", zap.Int("sessions", 2), zap.Duration("after", time.Second))
	log.Warn("origin refused", zap.ByteString("origin", []byte("two\nlines")))
	log.Error("no link", zap.Error(errors.New("refused")))
	// Output:
	// level=INFO msg=drained name=a logger=comet sessions=2 after=1s
	// level=WARN msg="origin refused" name=a logger=comet origin="two\nlines"
	// level=ERROR msg="no link" name=a logger=comet error=refused
}
