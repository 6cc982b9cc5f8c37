package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/crowd/load"
	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/program/escape"
)

func loadCommand() cli.Command {
	return cli.Command{
		Name:    "load",
		Args:    "URL",
		Brief:   "Load-test a Bayeux server. The report has deliveries, latencies, losses, memory and CPU time.",
		MinArgs: 1,
		MaxArgs: 1,
		Declare: func(s *cli.Settings) cli.Action {
			cfg, asJSON := load.DefaultConfig(), false
			declareLoad(s, &cfg)
			var flags clientFlags
			flags.declare(s)
			s.Bool(&asJSON, "json", "Print the report as JSON.").NoEnv()
			check := func() error {
				r := cli.NewReport(s)
				cfg.Fallback = !hasChosenTransport(s)
				r.All(cfg.Validate(), nil)
				return errors.Join(r.Err(), flags.check())
			}
			return cli.Action{Check: check, Run: func(ctx context.Context, call cli.Call) error {
				cfg.URL, cfg.TLS, cfg.Token, cfg.Header = call.Args[0], flags.config, flags.token, flags.header
				cfg.Fields = flags.fields
				cfg.Log = func(line string) { fmt.Fprintf(call.Stderr, "comet: %s\n", escape.Text(line)) }
				return flags.explainError(cfg.URL, runLoad(ctx, cfg, asJSON, call.Stdout))
			}}
		},
	}
}

// traffic points to the settings that load and chaos share.
type traffic struct {
	clients, rooms, publishers, size *int
	channels                         *crowd.Channels
	rate                             *float64
}

func (t traffic) declare(s *cli.Settings) {
	s.Int(t.clients, "clients", "CLIENTS", "How many clients subscribe.").NoEnv()
	s.String((*string)(t.channels), "channel", "CHANNEL", "Channel to subscribe and publish to. With a pattern such as '/chat/*', "+
		"the run generates channels that match it. A channel such as /chat/test is used as it is for one room, and as a prefix "+
		"for several.").NoEnv()
	s.Int(t.rooms, "rooms", "CHANNELS", "How many channels to spread the clients over. The report calls them rooms.").NoEnv()
	s.Int(t.publishers, "publishers", "SESSIONS", "How many sessions publish, at most one per channel.").NoEnv()
	s.Float(t.rate, "rate", "PER-SECOND", "How many messages to publish per second, over all channels.").NoEnv()
	s.Bytes(t.size, "size", "Size of a message's data as JSON, at least 64.").NoEnv()
}

const fallbackHelp = "Without this flag, all use long-polling if the server accepts no WebSockets."

func hasChosenTransport(s *cli.Settings) bool { return s.Source("transport") != "transport" }

func declareLoad(s *cli.Settings, c *load.Config) {
	traffic{clients: &c.Clients, rooms: &c.Rooms, publishers: &c.Publishers, size: &c.Size, rate: &c.Rate, channels: &c.Channels}.declare(s)
	cli.Enum(s, &c.Transport, "transport", []load.Transport{load.WebSocket, load.LongPolling}, "Transport of clients and publishers. "+fallbackHelp).NoEnv()
	s.Int(&c.Frozen, "frozen", "CLIENTS", "How many additional clients connect and then stop reading. What they miss is not counted.").NoEnv()
	s.Int(&c.Window, "window", "MESSAGES", "Instead of using --rate, publish as fast as messages are delivered, with this many in flight per channel. 0 disables it.").NoEnv()
	s.Duration(&c.Duration, "duration", "How long to measure. 0 skips the warm-up and the measurement, but not --waves.").NoEnv()
	s.Duration(&c.WarmUp, "warm-up", "How long to publish before measuring.").NoEnv()
	s.Int(&c.Waves, "waves", "WAVES", "Before the warm-up, send one message to all clients at once, this many times. Memory is measured after each.").NoEnv()
	s.Duration(&c.Settle, "settle", "How long to wait once all clients have connected. With --pid, also how long to wait after each wave before measuring memory.").NoEnv()
	s.Int(&c.AtOnce, "at-once", "CLIENTS", "How many clients connect at the same time.").NoEnv()
	s.Duration(&c.Timeout, "timeout", "Timeout for a reply, a wave or a delivery.").NoEnv()
	s.Int(&c.PID, "pid", "PID", "Process ID of the server on this machine, to measure its memory and CPU time (Linux). 0 disables it.").NoEnv()
}

// errNotClean means that a run lost something. The report says what.
var errNotClean = errors.New("not every client got every message once and in order")

func runLoad(ctx context.Context, cfg load.Config, asJSON bool, stdout io.Writer) error {
	report, err := load.Run(ctx, cfg)
	if errors.Is(err, crowd.ErrURL) {
		return cli.Usagef("%v", err)
	}
	if err != nil {
		return err
	}
	if asJSON {
		e := json.NewEncoder(stdout)
		e.SetEscapeHTML(false)
		e.SetIndent("", "  ")
		err = e.Encode(report)
	} else {
		err = report.Write(stdout)
	}
	if err != nil {
		return fmt.Errorf("write: %w", err)
	}
	if !report.Clean() {
		return errNotClean
	}
	return nil
}
