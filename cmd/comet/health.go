package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/program/escape"
	"github.com/halleycomet/halley/internal/program/redact"
)

// healthTimeout is the timeout of a health check, below what orchestrators usually allow.
const healthTimeout = 3 * time.Second

func healthCommand() cli.Command {
	return cli.Command{
		Name: "health",
		Args: "URL...",
		Brief: "Check a server by opening and closing a session. The exit status is 0 if that works within 3 s, otherwise 1. " +
			"Without HALLEY_TOKEN, a server that requires a token also passes. With several URLs, each server must also receive the " +
			"messages published on the others.",
		MinArgs: 1,
		MaxArgs: -1,
		Declare: func(s *cli.Settings) cli.Action {
			var flags clientFlags
			channel := "/health/cloud"
			s.String(&channel, "channel", "CHANNEL", "Channel for the test messages when several URLs are given. CometD servers "+
				"forward only the channels in their oort.channels.").NoEnv()
			flags.declare(s)
			flags.declareLogin(s)
			check := func() error { return errors.Join(checkProbeChannel(channel), flags.check()) }
			return cli.Action{Check: check, Run: func(ctx context.Context, call cli.Call) error {
				if len(call.Args) > 1 {
					return checkCloud(ctx, call.Args, channel, &flags, call.Stdout)
				}
				if s.Source("channel") != "channel" {
					return cli.Usagef("--channel needs two URLs or more")
				}
				err := checkHealth(ctx, call.Args[0], &flags)
				if wantsToken(err) && !flags.hasCredentials(call.Args[0]) {
					notice := crowd.Reword(err, "The server responds, but refuses clients without a token or a login, so no whole session was checked")
					fmt.Fprintf(call.Stdout, "%v.\n", flags.explainError(call.Args[0], notice))
					return nil
				}
				return flags.explainError(call.Args[0], err)
			}}
		},
	}
}

// checkHealth does what every client does: handshake, first connect, disconnect. The first failure is
// the result.
func checkHealth(ctx context.Context, url string, flags *clientFlags) error {
	cookies, err := flags.logIn(ctx, url, 1)
	if err != nil {
		return err
	}
	work := newOneShot()
	cfg := healthConfig(url)
	cfg.OnConnect = func() { work.finish(nil) }
	cfg.OnRetry = work.finish
	c, err := flags.newClient(ctx, cfg, cookies, 1)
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

// cloudCheck publishes at each server, and listens at the others.
type cloudCheck struct {
	channel string
	flags   *clientFlags
	probes  []*probe
}

// probe is the session at one server.
type probe struct {
	index  int
	url    string
	mark   string        // in its message; random, so that two checks at once do not mix
	heard  []atomic.Bool // by the index of the publisher
	client *client.Client

	life context.Context // ends with the first failure, which is its cause
	fail context.CancelCauseFunc
}

func checkProbeChannel(channel string) error {
	reserved := strings.HasPrefix(channel, "/meta/") || strings.HasPrefix(channel, "/service/")
	if !bayeux.ValidChannel(channel) || reserved || strings.Contains(channel, "*") {
		return fmt.Errorf("--channel: %q is not a broadcast channel without wildcards, like /chat/health", channel)
	}
	return nil
}

func checkCloud(ctx context.Context, urls []string, channel string, flags *clientFlags, stdout io.Writer) error {
	var clients, steps sync.WaitGroup
	defer clients.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	c := cloudCheck{channel: channel, flags: flags}
	for i, url := range urls {
		if _, _, err := flags.authorizeURL(url); err != nil {
			return err
		}
		if slices.Contains(urls[:i], url) {
			return cli.Usagef("%s is given twice", redact.URL(url))
		}
		p := &probe{index: i, url: url, mark: rand.Text(), heard: make([]atomic.Bool, len(urls))}
		p.life, p.fail = context.WithCancelCause(ctx)
		c.probes = append(c.probes, p)
	}
	for _, p := range c.probes {
		steps.Go(func() { c.subscribeProbe(p, &clients) })
	}
	steps.Wait()
	var published time.Time
	for end := time.Now().Add(healthTimeout); len(c.findMissedDeliveries()) > 0 && time.Now().Before(end); {
		if time.Since(published) >= time.Second { // a subscription may reach the other servers after its reply
			for _, p := range c.liveProbes() {
				steps.Go(func() { c.publishProbeMessage(p) })
			}
			steps.Wait()
			published = time.Now()
		}
		_ = crowd.Sleep(ctx, 10*time.Millisecond) // an interrupted check has no live probes, and so no gaps
	}
	if ctx.Err() != nil {
		return errors.New("interrupted")
	}
	if err := c.describeFaults(); err != nil {
		return err
	}
	_, err := fmt.Fprintf(stdout, "All %d servers hear each other on %s.\n", len(urls), channel)
	return err
}

// subscribeProbe returns when the probe listens, or has failed. Its client runs on in clients.
func (c *cloudCheck) subscribeProbe(p *probe, clients *sync.WaitGroup) {
	connected := make(chan struct{})
	cfg := healthConfig(p.url)
	cfg.OnConnect, cfg.OnRetry = sync.OnceFunc(func() { close(connected) }), p.fail
	cfg.OnMessage = func(m *bayeux.Message) {
		for _, from := range c.probes {
			if strings.Contains(string(m.Data), from.mark) {
				p.heard[from.index].Store(true)
			}
		}
	}
	cookies, err := c.flags.logIn(p.life, p.url, p.index+1)
	if crowd.StatusOf(err) == http.StatusNotFound && p.index > 0 { // a comet has no pages, and takes the application's logins
		cookies, err = c.flags.logIn(p.life, c.probes[0].url, p.index+1)
	}
	if err == nil {
		p.client, err = c.flags.newClient(p.life, cfg, cookies, p.index+1)
	}
	if err != nil {
		p.fail(err)
		return
	}
	clients.Go(func() { p.fail(p.client.Run(p.life)) })
	select {
	case <-connected:
		p.noteRefusal(p.client.Subscribe(p.life, c.channel))
	case <-time.After(healthTimeout):
		p.fail(timeoutError(healthTimeout, nil))
	case <-p.life.Done():
	}
}

func (c *cloudCheck) publishProbeMessage(p *probe) {
	p.noteRefusal(p.client.Publish(p.life, c.channel, `{"health":`+bayeux.String(p.mark)+`}`))
}

// noteRefusal ends the probe if a request on the channel has failed.
func (p *probe) noteRefusal(err error) {
	if errors.As(err, new(*client.ReplyError)) {
		err = fmt.Errorf("%w; choose a --channel on which this client may subscribe and publish", err)
	}
	if err != nil {
		p.fail(err)
	}
}

func (c *cloudCheck) liveProbes() []*probe {
	return slices.DeleteFunc(slices.Clone(c.probes), func(p *probe) bool { return p.life.Err() != nil })
}

// findMissedDeliveries says which server has not heard which. Those that have failed are left out.
func (c *cloudCheck) findMissedDeliveries() (gaps []error) {
	live := c.liveProbes()
	for _, p := range live {
		var unheard []string
		for _, from := range live {
			if from != p && !p.heard[from.index].Load() {
				unheard = append(unheard, redact.URL(from.url))
			}
		}
		if len(unheard) == 0 {
			continue
		}
		cure := "a link is missing: compare their Oort URLs and secrets, and read their logs"
		if len(unheard) == len(live)-1 {
			cure = "if it is CometD's, choose a --channel within its oort.channels; otherwise " + cure
		}
		gaps = append(gaps, fmt.Errorf("%s does not hear %s on %s; %s", redact.URL(p.url), strings.Join(unheard, ", "), c.channel, cure))
	}
	return gaps
}

func (c *cloudCheck) describeFaults() error {
	faults := c.findMissedDeliveries()
	for _, p := range c.probes {
		if err := c.flags.explainError(p.url, context.Cause(p.life)); err != nil {
			faults = append(faults, fmt.Errorf("%s: %s", redact.URL(p.url), escape.Text(err.Error())))
		}
	}
	return errors.Join(faults...)
}
