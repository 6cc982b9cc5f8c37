package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/internal/program/cli"
)

// healthTimeout is the timeout of a health check, below what orchestrators usually allow.
const healthTimeout = 3 * time.Second

func healthCommand() cli.Command {
	return cli.Command{
		Name: "health",
		Args: "URL...",
		Brief: "Open and close a session. The exit status is 0 if that works within 3 s, otherwise 1. Without HALLEY_TOKEN, a server that asks for a token passes, too. " +
			"With several URLs, each server must also hear what is published at the others.",
		MinArgs: 1,
		MaxArgs: -1,
		Declare: func(s *cli.Settings) cli.Action {
			var entry entry
			channel := "/health/cloud"
			s.String(&channel, "channel", "CHANNEL", "Where to publish, with several URLs. CometD's servers forward only their oort.channels.").NoEnv()
			entry.declare(s)
			entry.declareLogin(s)
			check := func() error { return errors.Join(checkProbeChannel(channel), entry.check()) }
			return cli.Action{Check: check, Run: func(ctx context.Context, call cli.Call) error {
				if len(call.Args) > 1 {
					return checkCloud(ctx, call.Args, channel, &entry, call.Stdout)
				}
				if s.Source("channel") != "channel" {
					return cli.Usagef("--channel needs two URLs or more")
				}
				err := health(ctx, call.Args[0], &entry)
				if wantsToken(err) && !entry.hasCredentials(call.Args[0]) {
					fmt.Fprintf(call.Stdout, "The server answers, and refuses clients without a token or a login. Set HALLEY_TOKEN to check a whole session; %s.\n", entry.adviseLogin())
					return nil
				}
				return entry.explainError(call.Args[0], err)
			}}
		},
	}
}

// health does what every client does: handshake, first connect, disconnect. The first failure is
// the result.
func health(ctx context.Context, url string, by *entry) error {
	cookies, err := by.logIn(ctx, url, 1)
	if err != nil {
		return err
	}
	work := newOnce()
	cfg := healthConfig(url)
	cfg.OnConnect = func() { work.done(nil) }
	cfg.OnRetry = work.done
	c, err := by.newClient(cfg, cookies)
	if err != nil {
		return err
	}
	return work.run(ctx, healthTimeout, c, func() error { return nil })
}

func healthConfig(url string) client.Config {
	cfg := client.DefaultConfig(url)
	cfg.MaxNetworkDelay = healthTimeout
	cfg.DisconnectTimeout = healthTimeout / 4
	return cfg
}

// wantsToken reports whether a server has denied the handshake for good. A comet that is leaving, full or cut off
// denies it with the same error before it looks for a token, but advises another handshake.
func wantsToken(err error) bool {
	return errors.Is(err, client.ErrAdvisedNone) && errors.Is(err, client.Refused(bayeux.ErrorHandshakeDenied))
}
