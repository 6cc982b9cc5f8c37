package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/internal/program/cli"
)

// healthTimeout is the timeout of a health check, below what orchestrators usually allow.
const healthTimeout = 3 * time.Second

func healthCommand() cli.Command {
	return cli.Command{
		Name:    "health",
		Args:    "URL",
		Brief:   "Open and close a session. The exit status is 0 if that works within 3 s, otherwise 1. Without HALLEY_TOKEN, a server that asks for a token passes, too.",
		MinArgs: 1,
		MaxArgs: 1,
		Declare: func(s *cli.Settings) cli.Action {
			var entry entry
			entry.declare(s)
			return cli.Action{Check: entry.check, Run: func(ctx context.Context, call cli.Call) error {
				err := health(ctx, call.Args[0], &entry)
				if wantsToken(err) && !entry.hasCredentials(call.Args[0]) {
					fmt.Fprintln(call.Stdout, "The server answers, and refuses clients without a token. Set HALLEY_TOKEN to check a whole session.")
					return nil
				}
				return err
			}}
		},
	}
}

// health does what every client does: handshake, first connect, disconnect. The first failure is
// the result.
func health(ctx context.Context, url string, by *entry) error {
	work := newOnce()
	cfg := client.DefaultConfig(url)
	by.apply(&cfg)
	cfg.MaxNetworkDelay = healthTimeout
	cfg.DisconnectTimeout = healthTimeout / 4
	cfg.OnConnect = func() { work.done(nil) }
	cfg.OnRetry = work.done
	c, err := newClient(cfg)
	if err != nil {
		return err
	}
	err = work.run(ctx, healthTimeout, c, func() error { return nil })
	return cmp.Or(redirected(url, err), err)
}

// wantsToken reports whether a server has denied the handshake for good. A comet that is leaving, full or cut off
// denies it with the same error before it looks for a token, but advises another handshake.
func wantsToken(err error) bool {
	return errors.Is(err, client.ErrAdvisedNone) && errors.Is(err, client.Refused(bayeux.ErrorHandshakeDenied))
}

// hintAtToken says where a token goes, if err may be for the lack of one.
func (e *entry) hintAtToken(address string, err error) error {
	if wantsToken(err) && !e.hasCredentials(address) {
		return fmt.Errorf("%w; if the server wants a token, set HALLEY_TOKEN", err)
	}
	return err
}

// hasCredentials reports whether there is a token, or a user in the URL.
func (e *entry) hasCredentials(address string) bool {
	u, err := url.Parse(address)
	return e.token != "" || err == nil && u.User != nil
}
