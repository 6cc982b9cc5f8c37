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
	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/files"
	"github.com/halleycomet/halley/internal/program/cli"
)

func pubCommand(stdin io.Reader) cli.Command {
	return cli.Command{
		Name: "pub",
		Args: "URL [CHANNEL JSON]",
		Brief: "Publish a message with JSON as its data. Pass '-' to read the data from standard input. Without a channel, publish each " +
			"line CHANNEL JSON of standard input, and exit with 3 if some stay unconfirmed.",
		MinArgs: 1,
		MaxArgs: 3,
		Declare: func(s *cli.Settings) cli.Action {
			p := pubSettings{stdin: stdin}
			p.flags = declareToolFlags(s, "How long publishing may take. For lines, how long to wait for a reply, and to retry in an outage.")
			var user, sender string
			s.Bool(&p.throughAPI, "api", "Publish through the HTTP API with HALLEY_API_TOKEN, as a backend does, regardless of the rules.").NoEnv()
			s.String(&user, "user", "NAME", "Send the message only to this user's sessions, through the HTTP API.").NoEnv()
			s.String(&sender, "sender", "NAME", "Publish in this user's name, through the HTTP API.").NoEnv()
			p.caller.declare(s)
			return cli.Action{Check: p.flags.check, Run: func(ctx context.Context, call cli.Call) error {
				if s.IsGiven("user") { // even if empty: a private message must not go to everybody
					p.user = &user
					p.throughAPI = true
				}
				if s.IsGiven("sender") { // even if empty: the API refuses that, whereas no erasure would find the message
					p.caller.sender = &sender
					p.throughAPI = true
				}
				p.caller.client = &p.flags.client
				p.caller.timeout = p.flags.timeout
				switch len(call.Args) {
				case 1:
					return p.publishLines(ctx, call)
				case 2:
					return cli.Usagef("too few arguments: pub needs URL CHANNEL JSON, or only URL to read lines")
				}
				return p.publishOne(ctx, call)
			}}
		},
	}
}

// pubSettings are the settings of the command.
type pubSettings struct {
	stdin      io.Reader
	flags      *toolFlags
	caller     apiCaller
	throughAPI bool
	user       *string // This is nil for a broadcast.
}

func (p *pubSettings) publishOne(ctx context.Context, call cli.Call) error {
	data, err := readData(call.Args[2], p.stdin)
	if err != nil {
		return err
	}
	if !p.throughAPI {
		return runPub(ctx, p.flags, call.Args[0], call.Args[1], data, call.Stderr)
	}
	if err := p.caller.prepare(ctx, call.Args[0]); err != nil {
		return err
	}
	return p.caller.publish(ctx, p.user, call.Args[1], data, "")
}

func (p *pubSettings) publishLines(ctx context.Context, call cli.Call) error {
	lines := linePublisher{timeout: p.flags.timeout, warnings: call.Stderr}
	if p.throughAPI {
		if err := p.caller.prepare(ctx, call.Args[0]); err != nil {
			return err
		}
		defer p.caller.keepConnection()()
		lines.attempt = (&lineCaller{api: &p.caller, user: p.user}).attempt
	} else {
		session, disconnect, err := openLineSession(ctx, p.flags, call.Args[0])
		if err != nil {
			return err
		}
		defer disconnect()
		lines.attempt = session.attempt
	}
	return lines.publishAll(ctx, p.stdin)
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
		if data, err = files.Text(data); err != nil {
			return "", cli.Usagef("%s, %v", from, err)
		}
	}
	return parseData(data, from)
}

// parseData checks a message's data. from says in an error where it comes from.
func parseData(data []byte, from string) (bayeux.RawJSON, error) {
	if !utf8.Valid(data) { // encoding/json does not check this
		return "", cli.Usagef("%s is not UTF-8", from)
	}
	if syntax, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(data, new(json.RawMessage))); ok {
		return "", cli.Usagef("%s is not a single JSON value; a string needs its own quotes, as in '\"hello\"' (at byte %d, %v)", from, syntax.Offset, syntax)
	}
	return bayeux.RawJSON(data), nil
}

func checkNotReserved(channel string) error {
	switch channel {
	case bayeux.MetaHandshake, bayeux.MetaConnect, bayeux.MetaSubscribe, bayeux.MetaUnsubscribe, bayeux.MetaDisconnect:
		// The server would take the message for a request of the protocol, and might report success.
		return fmt.Errorf("cannot publish to %q: the channel is reserved for the Bayeux protocol", channel)
	}
	return nil
}

func runPub(ctx context.Context, flags *toolFlags, url, channel string, data bayeux.RawJSON, stderr io.Writer) error {
	if err := checkNotReserved(channel); err != nil {
		return err
	}
	work := newOneShot()
	var last error
	cfg := flags.clientConfig(url)
	var c *client.Client
	cfg.OnHandshake = func(client.Reply) {
		// Once only: after a failure nobody knows whether it was published.
		work.finish(explainRefusal(c.Publish(ctx, channel, data), channel))
	}
	waits := &retryNotice{w: stderr, fields: flags.client.fields}
	cfg.OnRetry = func(err error) {
		if redirectError(url, err) != nil {
			work.finish(err)
			return
		}
		last = crowd.RealCause(last, err)
		waits.onRetry(err)
	}
	c, err := flags.client.newClient(ctx, cfg, nil, 1)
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
	return crowd.Reword(err, text)
}
