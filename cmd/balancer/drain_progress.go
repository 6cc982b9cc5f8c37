package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/halleycomet/halley/balancer"
	"github.com/halleycomet/halley/internal/program/escape"
	"github.com/halleycomet/halley/internal/web/movewire"
)

// progressPrinter prints the first and the last state of a drain, and those in between that show progress. Requests come
// and go, so their number shows progress only when it is lower than ever.
type progressPrinter struct {
	w            io.Writer
	keepsClients bool

	line       string // the latest that was printed
	results    string // that line without what is left
	fewestLeft int64
}

func (pp *progressPrinter) print(p balancer.DrainProgress) {
	left := p.Tunnels + p.Uploads + p.Downloads
	if pp.keepsClients { // Otherwise a polling client that leaves counts as moved.
		left += p.Polls
	}
	isFewest := pp.line == "" || left < pp.fewestLeft
	if isFewest {
		pp.fewestLeft = left
	}
	sessions := cmp.Or(p.Sessions, new(balancer.MoveResults)) // A first report without any moves is no progress.
	results := formatProgress(balancer.DrainProgress{Moved: p.Moved, Forced: p.Forced, Denied: p.Denied, Sessions: sessions, Paused: p.Paused})
	hasProgress := isFewest || results != pp.results || p.Done
	if line := formatProgress(p); hasProgress && line != pp.line {
		fmt.Fprintln(pp.w, line)
		pp.line = line
		pp.results = results
	}
}

func formatProgress(p balancer.DrainProgress) string {
	line := fmt.Sprintf("clients moved: %d (forced: %d), polls left: %d, WebSockets left: %d", p.Moved, p.Forced, p.Polls, p.Tunnels)
	if p.Sessions != nil {
		line += ", " + formatMoves(p.Sessions)
	}
	if p.Downloads > 0 {
		line += fmt.Sprintf(", downloads left: %d", p.Downloads)
	}
	if p.Uploads > 0 {
		line += fmt.Sprintf(", uploads left: %d", p.Uploads)
	}
	if p.Denied > 0 {
		line += fmt.Sprintf(", denied: %d (if only this server has their logins, use --keep)", p.Denied)
	}
	if p.Paused != "" {
		line += "; paused: " + escape.Text(p.Paused)
	}
	return line
}

// formatMoves says how many sessions have continued, and why the clients of the others had to handshake.
func formatMoves(r *balancer.MoveResults) string {
	var handshakes int64
	var reasons []string
	for _, why := range slices.Sorted(maps.Keys(r.Handshakes)) {
		handshakes += r.Handshakes[why]
		reasons = append(reasons, fmt.Sprintf("%d because %s", r.Handshakes[why], movewire.Reason(why).OrEnded().Explain()))
	}
	line := fmt.Sprintf("sessions continued: %d, had to handshake: %d", r.Continued, handshakes)
	if len(reasons) > 0 {
		line += " (" + strings.Join(reasons, "; ") + ")"
	}
	return line
}
