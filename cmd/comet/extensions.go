package main

import (
	"time"

	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/ext/activity"
	"github.com/halleycomet/halley/comet/ext/timestamp"
	"github.com/halleycomet/halley/comet/ext/timesync"
	"github.com/halleycomet/halley/internal/program/cli"
)

// extensions are CometD extensions other than message acknowledgement. All are off by default, as in
// CometD, whose clients work without them: an extension sees every message, and a held connect has to keep
// its request for the extension.
type extensions struct {
	timesync, timestamp bool
	maxInactivity       time.Duration
}

func declareExtensions(s *cli.Settings, e *extensions) {
	s.Bool(&e.timesync, "timesync-extension", "Offer the timesync extension, which tells clients by how much their clock is off.")
	s.Bool(&e.timestamp, "timestamp-extension", "Add the time to every message and reply.")
	s.Duration(&e.maxInactivity, "max-inactivity", "Disconnect clients that have sent nothing but /meta/connect for this long. 0 disables it.").Typical(10 * time.Minute)
}

func (e *extensions) install(server *comet.Server) {
	if e.maxInactivity > 0 {
		server.AddExtension(activity.New(activity.Client, e.maxInactivity))
	}
	if e.timesync {
		server.AddExtension(timesync.New(timesync.DefaultAccuracy))
	}
	if e.timestamp {
		server.AddExtension(timestamp.New(timestamp.Layout))
	}
}
