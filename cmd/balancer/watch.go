package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/halleycomet/halley/cmd/balancer/internal/recent"
	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/program/escape"
)

// watchPause is the refresh interval of `status --watch`.
const watchPause = 2 * time.Second

// watchEvents is how many recent events to show.
const watchEvents = 10

// watchOverview prints the overview repeatedly until ctx ends. On a terminal it replaces the previous one.
// Once the balancer has answered, watch waits for it if it is away.
func watchOverview(ctx context.Context, admin *adminClient, w io.Writer) error {
	clear := ""
	if cli.IsTerminal(w) {
		clear = "\x1b[H\x1b[J"
	}
	tick := time.NewTicker(watchPause)
	defer tick.Stop()
	for known := false; ; known = true {
		var o overview
		err := admin.requestJSON(ctx, http.MethodGet, "/overview", &o)
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil && !known:
			return err
		case err != nil:
			fmt.Fprint(cli.Unescaped(w), clear)
			fmt.Fprintf(w, "%s  %v\n\n", time.Now().Format(time.TimeOnly), err)
		default:
			fmt.Fprint(cli.Unescaped(w), clear)
			if err := printOverview(w, &o); err != nil {
				return err
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
	}
}

func printOverview(w io.Writer, o *overview) error {
	fmt.Fprint(w, o.Now.Local().Format(time.TimeOnly))
	for _, s := range o.History {
		if s.Of == "" && len(s.Values) > 0 {
			fmt.Fprintf(w, "  %.0f %s", s.Values[len(s.Values)-1], map[string]string{
				"clients": "client connections", "requests": "requests per second", "messages": "WebSocket messages per second", "sessions": "sessions",
			}[s.What])
		}
	}
	fmt.Fprint(w, "\n\n")
	if err := printStatus(w, o.Comets, o.Now); err != nil {
		return err
	}
	fmt.Fprintln(w)
	for _, e := range o.Events[:min(len(o.Events), watchEvents)] {
		fmt.Fprintln(w, eventLine(e))
	}
	_, err := fmt.Fprintln(w)
	return err
}

// eventLine formats an event: which comet, what, why.
func eventLine(e recent.Line) string {
	line := e.Time.Local().Format(time.TimeOnly) + "  "
	comet, about := e.Fields["comet"].(string)
	if name, ok := e.Fields["name"].(string); ok && about {
		comet = name // the name from the list of comets
	}
	if about {
		line += comet + ": " + strings.TrimPrefix(e.Message, "comet ")
	} else {
		line += e.Message
	}
	for _, key := range slices.Sorted(maps.Keys(e.Fields)) {
		// The omitted fields appear in the table or in the previous event.
		if known := []string{"comet", "name", "tag", "addr", "from"}; !about || !slices.Contains(known, key) {
			line += fmt.Sprintf("  %s=%v", key, e.Fields[key])
		}
	}
	return escape.Text(line)
}
