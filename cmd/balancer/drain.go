package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/halleycomet/halley/balancer"
	"github.com/halleycomet/halley/internal/program/admin"
	"github.com/halleycomet/halley/internal/program/cli"
)

// progressInterval is the interval at which the progress of a drain is polled.
const progressInterval = 500 * time.Millisecond

func drainCommand() cli.Command {
	return cli.Command{
		Name:    "drain",
		Args:    "COMET",
		Brief:   "Move the clients of a comet to others and send it no new ones.",
		MinArgs: 1,
		MaxArgs: 1,
		Declare: func(s *cli.Settings) cli.Action {
			var force, keep, wait bool
			admin := declareAdmin(s)
			s.Bool(&force, "force", "Drain the comet even if no other one accepts new sessions. Its clients stay until one does.")
			s.Bool(&keep, "keep", "Move nobody: the comet gets no new users, and keeps those that it has, with their logins.").NoEnv()
			s.Bool(&wait, "wait", "Print the progress, and return when no client or upload is left.")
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
					if !wait {
						_, err := fmt.Fprintln(call.Stdout, "draining; repeat the command with --wait to see when no client is left")
						return err
					}
					return awaitDrain(ctx, admin, call.Stdout, comets)
				},
			}
		},
	}
}

func undrainCommand() cli.Command {
	return cli.Command{
		Name:    "undrain",
		Args:    "COMET",
		Brief:   "Undo drain. Clients that have moved stay where they are.",
		MinArgs: 1,
		MaxArgs: 1,
		Declare: func(s *cli.Settings) cli.Action {
			admin := declareAdmin(s)
			return cli.Action{
				Check: func() error { return admin.checkSettings(s) },
				Run: func(ctx context.Context, call cli.Call) error {
					_, err := admin.postDrainAction(ctx, call.Args[0], "undrain", nil)
					return err
				},
			}
		},
	}
}

// awaitDrain prints the progress of a drain until the comets have no clients left. Several comets may have
// the same name.
func awaitDrain(ctx context.Context, admin *adminClient, w io.Writer, comets []balancer.CometStatus) error {
	if len(comets) == 0 {
		return errors.New("the comet is gone")
	}
	name, called, said := comets[0].Name, comets[0].Called(), ""
	tick := time.NewTicker(progressInterval)
	defer tick.Stop()
	for {
		left, line, undrained := drainProgress(comets, name)
		if line != said {
			fmt.Fprintln(w, line)
			said = line
		}
		switch {
		case undrained:
			return errors.New(called + " is no longer draining")
		case !left:
			return nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
		var err error
		if comets, err = admin.fetchComets(ctx); err != nil {
			return err
		}
	}
}

// drainProgress reports whether the comets with a name have clients left, and returns the progress as a
// line.
func drainProgress(comets []balancer.CometStatus, name string) (left bool, line string, undrained bool) {
	var polls, tunnels, moved, forced, denied, uploads int64
	for _, c := range comets {
		if c.Name != name {
			continue
		}
		switch {
		case c.State == balancer.Down.String(), c.State == balancer.Gone.String():
			continue // its clients have already noticed
		case c.State != balancer.Draining.String() && c.State != balancer.Unknown.String():
			undrained = true
		}
		polls, tunnels = polls+c.Held, tunnels+int64(c.Tunnels)
		if c.Drain == nil {
			left = true // the drain is just starting, or the comet moves its clients itself
			continue
		}
		left = left || !c.Drain.Done
		moved, forced = moved+c.Drain.Polls+c.Drain.Tunnels, forced+c.Drain.Forced
		denied, uploads = denied+int64(c.Drain.Denied), uploads+c.Drain.Uploads
	}
	line = fmt.Sprintf("clients moved: %d (forced: %d), polls left: %d, WebSockets left: %d", moved, forced, polls, tunnels)
	if uploads > 0 {
		line += fmt.Sprintf(", uploads left: %d", uploads)
	}
	if denied > 0 {
		line += fmt.Sprintf(", denied: %d (if only this comet has their logins, use --keep)", denied)
	}
	return left, line, undrained
}

// drainActions are the admin actions behind rebalance, and behind drain and undrain, which return the comets with the
// name.
func drainActions(b *balancer.Balancer) map[string]admin.Action {
	after := func(name string, err error) (any, error) {
		switch {
		case errors.Is(err, balancer.ErrNoSuchComet):
			return nil, &admin.Failure{Status: http.StatusNotFound, Err: err}
		case err != nil:
			return nil, &admin.Failure{Status: http.StatusConflict, Err: err}
		}
		return b.CometsNamed(name), nil
	}
	return map[string]admin.Action{
		"/rebalance": rebalanceAction(b),
		"/comets/{name}/drain": func(r *http.Request) (any, error) {
			name, parameters := r.PathValue("name"), r.URL.Query()
			force := parameters.Get("force") == "true"
			if err := admin.CheckParams(parameters, "force", "keep"); err != nil {
				return nil, &admin.Failure{Status: http.StatusBadRequest, Err: err}
			}
			if parameters.Get("keep") == "true" {
				return after(name, b.DrainKeepingClients(name, force))
			}
			return after(name, b.Drain(name, force))
		},
		"/comets/{name}/undrain": func(r *http.Request) (any, error) {
			name, parameters := r.PathValue("name"), r.URL.Query()
			if err := admin.CheckParams(parameters); err != nil {
				return nil, &admin.Failure{Status: http.StatusBadRequest, Err: err}
			}
			return after(name, b.Undrain(name))
		},
	}
}
