package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/halleycomet/halley/balancer"
	"github.com/halleycomet/halley/internal/program/admin"
	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/program/escape"
	"github.com/halleycomet/halley/internal/web/movewire"
)

// progressInterval is the interval at which the progress of a drain is polled.
const progressInterval = 500 * time.Millisecond

func drainCommand() cli.Command {
	return cli.Command{
		Name:    "drain",
		Args:    "COMET",
		Brief:   "Move a server's clients to other servers and send it no new ones.",
		MinArgs: 1,
		MaxArgs: 1,
		Declare: func(s *cli.Settings) cli.Action {
			var force, keep, wait bool
			admin := declareAdmin(s)
			s.Bool(&force, "force", "Drain the server even if no other server lets users in. Its clients stay until another "+
				"server can take them.")
			s.Bool(&keep, "keep", "Only stop sending new users to the server. Existing users stay on it and remain logged in.").NoEnv()
			s.Bool(&wait, "wait", "Print the progress, and wait until no balancer has a client or an application request left on the server. "+
				"Exit with status 1 if the drain is still paused at drain-time.")
			return cli.Action{
				Check: func() error { return admin.checkSettings(s) },
				Run: func(ctx context.Context, call cli.Call) error {
					options := url.Values{}
					if force {
						options.Set("force", "true")
					}
					if keep {
						options.Set("keep", "true")
					}
					comets, err := admin.postDrainAction(ctx, call.Args[0], "drain", options)
					if err != nil {
						return err
					}
					peers := &peerWatch{admin: admin, warnings: call.Stderr}
					if !wait {
						_, _ = peers.fetchPeers(ctx) // only for its warnings
						state := "draining"
						if keep {
							state = call.Args[0] + " takes no new users, and its existing users stay"
						}
						_, err := fmt.Fprintln(call.Stdout, state+"; repeat the command with --wait to see when no client is left")
						return err
					}
					return awaitDrain(ctx, peers, call.Stdout, comets, keep)
				},
			}
		},
	}
}

func undrainCommand() cli.Command {
	return cli.Command{
		Name:    "undrain",
		Args:    "COMET",
		Brief:   "Undo a drain. The server gets new sessions again, but clients that have moved stay where they are.",
		MinArgs: 1,
		MaxArgs: 1,
		Declare: func(s *cli.Settings) cli.Action {
			admin := declareAdmin(s)
			return cli.Action{
				Check: func() error { return admin.checkSettings(s) },
				Run: func(ctx context.Context, call cli.Call) error {
					_, err := admin.postDrainAction(ctx, call.Args[0], "undrain", nil)
					if err == nil {
						peers := &peerWatch{admin: admin, warnings: call.Stderr}
						_, _ = peers.fetchPeers(ctx) // only for its warnings
					}
					return err
				},
			}
		},
	}
}

// awaitDrain prints the progress of a drain until the comets have no clients left. Several comets may have
// the same name.
func awaitDrain(ctx context.Context, peers *peerWatch, w io.Writer, comets []balancer.CometStatus, keep bool) error {
	if len(comets) == 0 {
		return errors.New("the comet is gone")
	}
	name := comets[0].Name
	called := comets[0].Called()
	printer := progressPrinter{w: w, keepsClients: keep}
	tick := time.NewTicker(progressInterval)
	defer tick.Stop()
	for {
		progress, err := peers.sumDrain(ctx, comets, name)
		if err != nil {
			return err
		}
		printer.print(progress)
		switch {
		case isUndrained(comets, name):
			return errors.New(called + " is no longer draining")
		case progress.Done && progress.Downloads > 0:
			fmt.Fprintln(w, "drain-time is over; the remaining downloads go on until the server stops")
			return nil
		case progress.Done:
			return nil
		case progress.Overdue:
			return fmt.Errorf("drain-time is over, and the drain of %s is still paused; its clients stay until another server "+
				"lets users in, or until you undrain it", called)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
		comets, err = peers.admin.fetchComets(ctx)
		if err != nil {
			return err
		}
	}
}

// isUndrained reports whether a comet with this name is in use.
func isUndrained(comets []balancer.CometStatus, name string) bool {
	unused := []string{balancer.Down.String(), balancer.Gone.String(), balancer.Draining.String(), balancer.Unknown.String()}
	return slices.ContainsFunc(comets, func(c balancer.CometStatus) bool { return c.Name == name && !slices.Contains(unused, c.State) })
}

// drainActions are the admin actions behind rebalance, and behind drain and undrain, which return the comets with the
// name.
func drainActions(b *balancer.Balancer, containers *containerNames) map[string]admin.Action {
	run := func(r *http.Request, order func(name string) error) (any, error) {
		name, err := giveOrder(b, containers.addLabels(b.Comets()), r.PathValue("name"), order)
		switch {
		case errors.Is(err, balancer.ErrNoSuchComet):
			return nil, &admin.Failure{Status: http.StatusNotFound, Err: err}
		case errors.Is(err, balancer.ErrNotSaved):
			return nil, &admin.Failure{Status: http.StatusInternalServerError, Err: err}
		case err != nil:
			return nil, &admin.Failure{Status: http.StatusConflict, Err: err}
		}
		awaitPeers(r.Context(), b)
		return cometsNamed(b, containers.addLabels(b.Comets()), name), nil
	}
	return map[string]admin.Action{
		"/rebalance": rebalanceAction(b),
		"/comets/{name}/drain": func(r *http.Request) (any, error) {
			parameters := r.URL.Query()
			force := parameters.Get("force") == "true"
			if err := admin.CheckParams(parameters, "force", "keep"); err != nil {
				return nil, &admin.Failure{Status: http.StatusBadRequest, Err: err}
			}
			if parameters.Get("keep") == "true" {
				return run(r, func(name string) error { return b.DrainKeepingClients(name, force) })
			}
			return run(r, func(name string) error { return b.Drain(name, force) })
		},
		"/comets/{name}/undrain": func(r *http.Request) (any, error) {
			parameters := r.URL.Query()
			if err := admin.CheckParams(parameters); err != nil {
				return nil, &admin.Failure{Status: http.StatusBadRequest, Err: err}
			}
			return run(r, b.Undrain)
		},
	}
}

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
