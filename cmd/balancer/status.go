package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/halleycomet/halley/balancer"
	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/program/escape"
)

func statusCommand() cli.Command {
	return cli.Command{
		Name:  "status",
		Brief: "Show the comets of a running balancer.",
		Declare: func(s *cli.Settings) cli.Action {
			asJSON, watch := false, false
			admin := declareAdmin(s)
			s.Bool(&asJSON, "json", "Print JSON instead of a table.")
			s.Bool(&watch, "watch", "Refresh every 2 s and show recent events, until Ctrl-C.").NoEnv()
			return cli.Action{
				Check: func() error {
					if asJSON && watch {
						return errors.Join(errors.New("--json and --watch cannot be combined"), admin.checkSettings(s))
					}
					return admin.checkSettings(s)
				},
				Run: func(ctx context.Context, call cli.Call) error {
					if watch {
						return watchOverview(ctx, admin, call.Stdout)
					}
					comets, err := admin.fetchComets(ctx)
					if err != nil {
						return err
					}
					if asJSON {
						out := json.NewEncoder(call.Stdout)
						out.SetIndent("", "  ")
						return out.Encode(comets)
					}
					return printStatus(call.Stdout, comets, time.Now())
				},
			}
		},
	}
}

func printStatus(w io.Writer, comets []balancer.CometStatus, now time.Time) error {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "COMET\tSTATE\tSINCE\tREASON\tSESSIONS\tPOLLS\tWEBSOCKETS\tCONNS\tQUEUED\tLOST\tDRAIN\tURL")
	for _, c := range comets {
		fmt.Fprintf(table, "%s\t%s\t%s ago\t%s\t%s\t%d\t%d\t%d\t%d\t%d\t%s\t%s\n",
			c.Called(), c.State, now.Sub(c.Since).Round(time.Second), c.Reason, formatSessions(&c),
			c.Held, c.Tunnels, c.Connections, c.Queue, c.Unknown, formatDrain(&c), c.URL)
	}
	if len(comets) == 0 {
		fmt.Fprintln(table, "no comets")
	}
	if err := table.Flush(); err != nil {
		return err
	}
	for _, c := range comets {
		if c.CheckError != "" {
			fmt.Fprintf(w, "The last check of comet %q failed: %s\n", c.Called(), escape.Text(c.CheckError))
		}
		for _, text := range c.Warnings {
			fmt.Fprintf(w, "Warning about comet %q: %s\n", c.Called(), escape.Text(text))
		}
		if c.Reason == reasonSuperseded {
			fmt.Fprintf(w, "%s has been replaced by a newer comet with the same name. To run both, give each its own --name.\n", c.URL)
		}
		if hasPendingDrain(&c) {
			fmt.Fprintf(w, "When %s is back, it will get no new sessions: %s\n", c.Called(), strings.Join(c.Drains, ", "))
		}
	}
	return nil
}

// reasonSuperseded is the status reason of a comet whose name another comet has taken.
const reasonSuperseded = "superseded"

// formatSessions returns the approximate number of a comet's sessions, or - if it is down: the last
// number is probably outdated.
func formatSessions(c *balancer.CometStatus) string {
	if c.State == balancer.Down.String() {
		return "-"
	}
	return strconv.FormatInt(c.Load, 10)
}

// hasPendingDrain reports whether a comet that is down will continue to drain when it is back.
func hasPendingDrain(c *balancer.CometStatus) bool {
	return c.State == balancer.Down.String() && len(c.Drains) > 0
}

// formatDrain returns the progress of a drain in a word or two.
func formatDrain(c *balancer.CometStatus) string {
	d := c.Drain
	switch {
	case hasPendingDrain(c):
		return "pending"
	case d == nil:
		return "-"
	case d.Keep:
		return "keeps its users"
	}
	moved := fmt.Sprintf("%d moved", d.Polls+d.Tunnels)
	if d.Denied > 0 {
		moved += fmt.Sprintf(", %d denied", d.Denied)
	}
	if d.Done {
		return "done, " + moved
	}
	return moved
}
