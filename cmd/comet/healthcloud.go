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

// cloudCheck publishes at each server, and listens at the others.
type cloudCheck struct {
	channel string
	entry   *entry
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

func checkCloud(ctx context.Context, urls []string, channel string, by *entry, stdout io.Writer) error {
	var clients, steps sync.WaitGroup
	defer clients.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	c := cloudCheck{channel: channel, entry: by}
	for i, url := range urls {
		if _, _, err := by.authorizeURL(url); err != nil {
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
	for end := time.Now().Add(healthTimeout); len(c.findGaps()) > 0 && time.Now().Before(end); {
		if time.Since(published) >= time.Second { // a subscription may reach the other servers after its reply
			for _, p := range c.liveProbes() {
				steps.Go(func() { c.publishMark(p) })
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
	cookies, err := c.entry.logIn(p.life, p.url, p.index+1)
	if crowd.StatusOf(err) == http.StatusNotFound && p.index > 0 { // a comet has no pages, and takes the application's logins
		cookies, err = c.entry.logIn(p.life, c.probes[0].url, p.index+1)
	}
	if err == nil {
		p.client, err = c.entry.newClient(cfg, cookies)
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
		p.fail(errInTime(healthTimeout, nil))
	case <-p.life.Done():
	}
}

func (c *cloudCheck) publishMark(p *probe) {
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

// findGaps says which server has not heard which. Those that have failed are left out.
func (c *cloudCheck) findGaps() (gaps []error) {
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
	faults := c.findGaps()
	for _, p := range c.probes {
		if err := c.entry.explainError(p.url, context.Cause(p.life)); err != nil {
			faults = append(faults, fmt.Errorf("%s: %s", redact.URL(p.url), escape.Text(err.Error())))
		}
	}
	return errors.Join(faults...)
}
