package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/bayeux/resume"
	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/program/escape"
	"github.com/halleycomet/halley/internal/web/endpoint"
)

func subCommand() cli.Command {
	return cli.Command{
		Name:    "sub",
		Args:    "URL CHANNEL...",
		Brief:   "Print messages published to channels. Each has one line, as CHANNEL JSON, until Ctrl-C.",
		MinArgs: 2,
		MaxArgs: -1,
		Declare: func(s *cli.Settings) cli.Action {
			flags := declareToolFlags(s, "How long the first subscription may take. Once subscribed, sub keeps trying to reconnect if the connection is lost, and continues durable channels where it left off.")
			var options subOptions
			var caller apiCaller
			s.Bool(&options.watch, "api", "Watch any broadcast channel or pattern with HALLEY_API_TOKEN, regardless of the rules, "+
				"and begin each line with the time and the sender. The watch is read-only, absent from presence, and logged by the comet.").NoEnv()
			caller.declare(s)
			s.Duration(&options.since, "since", "Start with the messages published this long ago, if they are still stored. The "+
				"channels must be durable.").NoEnv().Typical(time.Hour)
			check := func() error {
				var errs []error
				if options.since < 0 {
					errs = append(errs, fmt.Errorf("--since: %v is negative", options.since))
				}
				if options.watch {
					errs = append(errs, flags.client.useAPIToken(caller.token))
				}
				return errors.Join(append(errs, flags.check())...)
			}
			return cli.Action{Check: check, Run: func(ctx context.Context, call cli.Call) error {
				return runSub(ctx, flags, options, call.Args[0], call.Args[1:], call)
			}}
		},
	}
}

// subOptions are the settings that only sub has.
type subOptions struct {
	since time.Duration
	watch bool // --api
}

// subscriber keeps a subscription. Its fields belong to the goroutine of the callbacks.
type subscriber struct {
	client         *client.Client
	ctx            context.Context
	stop           context.CancelCauseFunc
	channels       []string
	past           bool // the first subscription begins in the past
	watch          bool // with the API token
	out, warnings  io.Writer
	timeout        *time.Timer // stops the waiting for the first subscription
	subscribed     bool        // the session has the subscription
	everSubscribed bool        // some session had it
	lastErr        error       // the last failure
}

func runSub(ctx context.Context, flags *toolFlags, options subOptions, url string, channels []string, call cli.Call) error {
	running, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	s := &subscriber{ctx: running, stop: stop, channels: channels, past: options.since > 0, watch: options.watch, out: call.Stdout, warnings: call.Stderr}
	late := make(chan struct{})
	s.timeout = time.AfterFunc(flags.timeout, func() {
		close(late)
		stop(nil)
	})
	defer s.timeout.Stop()

	cfg := flags.clientConfig(url)
	if s.watch {
		cfg.HandshakeExt = func() bayeux.RawJSON { return watchExt }
	}
	cfg.OnHandshake = func(reply client.Reply) {
		if s.watch && !acceptsWatch(reply) {
			stop(errWatchUnsupported)
			return
		}
		s.subscribed = false
		s.subscribe()
	}
	waits := &retryNotice{w: call.Stderr, fields: flags.client.fields}
	cfg.OnConnect = func() {
		waits.onConnect()
		s.subscribe()
	}
	cfg.OnRetry = func(err error) {
		// After the first subscription, a redirect may be temporary and is retried like any other failure.
		if redirectError(url, err) != nil && !s.everSubscribed {
			stop(err)
			return
		}
		s.lastErr = crowd.RealCause(s.lastErr, err)
		waits.onRetry(err)
	}
	cfg.Durable, cfg.OnMessage, cfg.OnGap = true, s.printMessage, s.warnOfGap
	var err error
	s.client, err = flags.client.newClient(ctx, cfg, nil, 1)
	if err != nil {
		return err
	}
	if s.past {
		for _, channel := range channels {
			s.client.ResumeSince(channel, time.Now().Add(-options.since))
		}
	}
	err = s.client.Run(running)
	select {
	case <-late:
		return flags.client.explainError(url, timeoutError(flags.timeout, s.lastErr))
	default:
	}
	if cause := context.Cause(running); err == nil && ctx.Err() == nil && cause != nil {
		err = cause
	}
	if s.watch && crowd.IsDenial(err) {
		return errWatchDenied
	}
	return flags.client.explainError(url, err)
}

// subscribe subscribes the session unless it already is. If the connection breaks meanwhile, the
// next OnConnect or OnHandshake tries again.
func (s *subscriber) subscribe() {
	if s.subscribed || s.ctx.Err() != nil {
		return
	}
	replies, err := s.client.Batch(s.ctx, []client.Request{client.SubscribeRequest(s.channels...)})
	if err != nil {
		s.lastErr = crowd.RealCause(s.lastErr, err)
		return
	}
	if err := replies[0].Err(); err != nil {
		s.stop(fmt.Errorf("%s: %w", strings.Join(s.channels, " "), err))
		return
	}
	for _, channel := range s.channels {
		if s.past && !s.everSubscribed && replies[0].ExtField(resume.Ext).Field(bayeux.CleanChannel(channel)) == "" {
			s.stop(fmt.Errorf("--since: %s is not durable, so its messages are not stored; see --durable-channels of comet serve", channel))
			return
		}
	}
	if s.everSubscribed {
		fmt.Fprintln(s.warnings, "comet: subscribed again in a new session; messages may be missing, except on durable channels")
	}
	s.subscribed, s.everSubscribed = true, true
	s.timeout.Stop()
}

var gapCauses = map[resume.Reason]string{
	resume.Expired:    "they are no longer stored",
	resume.Unknown:    "the store does not know where sub left off",
	resume.NotDurable: "the channel was not durable all the time",
	resume.TooLarge:   "one is too large",
}

func (s *subscriber) warnOfGap(gap resume.Gap) {
	if s.everSubscribed { // otherwise subscribe has ended the command, and said why
		fmt.Fprintf(s.warnings, "comet: gap in %s: messages may be missing (%s)\n", escape.Text(gap.Subscription),
			cmp.Or(gapCauses[gap.Reason], escape.Text(string(gap.Reason))))
	}
}

func (s *subscriber) printMessage(m *bayeux.Message) {
	data := m.Data
	if data == "" {
		data = "null"
	}
	line := new(bytes.Buffer)
	if s.watch {
		line.WriteString(watchPrefix(m, time.Now()))
	}
	line.WriteString(escape.Text(m.Channel) + " ")
	if err := json.Compact(line, []byte(data)); err != nil {
		s.stop(fmt.Errorf("message on %s: %w", m.Channel, err))
		return
	}
	line.WriteByte('\n')
	if _, err := s.out.Write(line.Bytes()); err != nil {
		s.stop(fmt.Errorf("write: %w", err))
	}
}

// The code below is what `comet sub --api` adds to a subscription.

// watchExt asks for a read-only session, and for the senders of messages. The token is only in the header Authorization.
const watchExt = `{"` + endpoint.ExtWatch + `":true,"` + bayeux.ExtSession + `":{}}`

var (
	errWatchUnsupported = errors.New("--api: this server is not a comet; give the URL of one")
	errWatchDenied      = errors.New("--api: the server does not accept the API token; HALLEY_API_TOKEN must be the same as on the comets")
)

// useAPIToken makes the tool send the API token instead of a user's token.
func (f *clientFlags) useAPIToken(tokens string) error {
	first, _, _ := strings.Cut(tokens, ",")
	f.token = strings.TrimSpace(first)
	if f.token == "" {
		return errors.New("--api: set HALLEY_API_TOKEN as on the comets")
	}
	return nil
}

// acceptsWatch reports whether a handshake's reply confirms the watch. Other servers ignore the request, and would show
// only what an anonymous client may see.
func acceptsWatch(handshake client.Reply) bool {
	return handshake.ExtField(endpoint.ExtWatch) == "true"
}

// watchPrefix returns the time and the sender with which a line begins. The time is when a durable message was stored, or
// when any other arrived. The sender is quoted, so that no name can pass for a missing one or for a channel.
func watchPrefix(m *bayeux.Message, arrived time.Time) string {
	var stored time.Time
	if m.ExtField(resume.Ext) != "" { // only then has the comet written the field, and not the publisher
		stored, _ = time.Parse(time.RFC3339Nano, m.ExtField(endpoint.ExtStoredTime).Text())
	}
	sender := "-"
	if user := m.ExtField(bayeux.ExtUser).Text(); user != "" {
		sender = strconv.Quote(user)
	}
	return cmp.Or(stored, arrived).UTC().Format("2006-01-02T15:04:05.000Z") + " " + sender + " "
}
