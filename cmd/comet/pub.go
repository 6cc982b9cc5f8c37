package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/internal/files/charset"
	"github.com/halleycomet/halley/internal/program/cli"
)

func pubCommand(stdin io.Reader) cli.Command {
	return cli.Command{
		Name:    "pub",
		Args:    "URL CHANNEL JSON",
		Brief:   "Publish a message with JSON as its data. Pass '-' to read the data from standard input.",
		MinArgs: 3,
		MaxArgs: 3,
		Declare: func(s *cli.Settings) cli.Action {
			flags := declareToolFlags(s, "How long publishing may take.")
			var user string
			var throughAPI bool
			var caller apiCaller
			s.Bool(&throughAPI, "api", "Publish through the HTTP API with HALLEY_API_TOKEN, as a backend does, regardless of the rules.").NoEnv()
			s.String(&user, "user", "NAME", "Send the message only to this user's sessions, through the HTTP API.").NoEnv()
			caller.declare(s)
			return cli.Action{Check: flags.check, Run: func(ctx context.Context, call cli.Call) error {
				data, err := readData(call.Args[2], stdin)
				if err != nil {
					return err
				}
				caller.client, caller.timeout = &flags.client, flags.timeout
				switch {
				case s.IsGiven("user"): // even if empty: a private message must not go to everybody
					return caller.publish(ctx, call.Args[0], &user, call.Args[1], data)
				case throughAPI:
					return caller.publish(ctx, call.Args[0], nil, call.Args[1], data)
				}
				return runPub(ctx, flags, call.Args[0], call.Args[1], data, call.Stderr)
			}}
		},
	}
}

// maxData limits what is read from standard input. No server accepts more.
const maxData = 16 << 20

// readData returns the JSON value that the argument stands for.
func readData(arg string, stdin io.Reader) (bayeux.RawJSON, error) {
	data, from := []byte(arg), "the argument"
	if arg == "-" {
		var err error
		from = "the standard input"
		if data, err = io.ReadAll(io.LimitReader(stdin, maxData+1)); err != nil {
			return "", fmt.Errorf("read %s: %w", from, err)
		}
		if len(data) > maxData {
			return "", fmt.Errorf("%s has more than %d bytes", from, maxData)
		}
		// Windows shells and editors write UTF-16 or a byte order mark.
		if data, err = charset.Text(data); err != nil {
			return "", cli.Usagef("%s, %v", from, err)
		}
	}
	if !utf8.Valid(data) { // encoding/json does not check this
		return "", cli.Usagef("%s is not UTF-8", from)
	}
	if syntax, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(data, new(json.RawMessage))); ok {
		return "", cli.Usagef("%s is not a single JSON value; a string needs its own quotes, as in '\"hello\"' (at byte %d, %v)", from, syntax.Offset, syntax)
	}
	return bayeux.RawJSON(data), nil
}

func runPub(ctx context.Context, flags *toolFlags, url, channel string, data bayeux.RawJSON, stderr io.Writer) error {
	switch channel {
	case bayeux.MetaHandshake, bayeux.MetaConnect, bayeux.MetaSubscribe, bayeux.MetaUnsubscribe, bayeux.MetaDisconnect:
		// The server would take the message for a request of the protocol, and might report success.
		return fmt.Errorf("cannot publish to %q: the channel is reserved for the Bayeux protocol", channel)
	}
	work := newOneShot()
	var last error
	cfg := flags.clientConfig(url)
	var c *client.Client
	cfg.OnHandshake = func(client.Reply) {
		// Once only: after a failure nobody knows whether it was published.
		work.finish(explainRefusal(c.Publish(ctx, channel, data), channel))
	}
	waits := &retryNotice{w: stderr}
	cfg.OnRetry = func(err error) {
		if redirectError(url, err) != nil {
			work.finish(err)
			return
		}
		last = err
		waits.onRetry(err)
	}
	c, err := flags.client.newClient(ctx, cfg, nil)
	if err != nil {
		return err
	}
	err = work.run(ctx, flags.timeout, c, func() error { return last })
	return flags.client.explainError(url, err)
}

// explainRefusal says that it was the publish that the server refused, and names the most common cause.
func explainRefusal(err error, channel string) error {
	var refused *client.ReplyError
	if !errors.As(err, &refused) {
		return err
	}
	text := fmt.Sprintf("the server refused to publish to %q: %s", channel, cmp.Or(refused.Text, "no reason given"))
	if !strings.HasPrefix(channel, "/") {
		text += " (channels begin with /)"
	}
	return errors.New(text)
}
