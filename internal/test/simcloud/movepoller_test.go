package simcloud_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/sleep"
	"github.com/halleycomet/halley/internal/test/simcloud"
)

// replyLimit is the time within which each request gets a reply, unless it is a held poll.
const replyLimit = 8 * time.Second

// poller is a long-polling client that never handshakes again. It sends one request at a time and lets none be held, so it can
// check the time of each reply and the order of all messages. While it repeats a step, only that step may use it.
type poller struct {
	*bareClient
	name     string
	front    *simcloud.Balancer
	channels []string // those whose subscribes were confirmed
	stop     func()

	heard       map[string]int // the last number of each feed
	lastRequest time.Time
	ending      string // the reply that has told it to handshake
	endedAt     time.Time
}

// addPoller begins a session that subscribes to plainChannel and to the channels. It does not go on polling by itself.
func (s *askScene) addPoller(channels ...string) *poller {
	s.Helper()
	p := &poller{
		bareClient: newBareClient(s.Cloud), name: fmt.Sprint("poller-", len(s.pollers)+1), front: s.Balancers[0],
		stop: func() {}, heard: map[string]int{},
	}
	p.http.Transport = &http.Transport{DialContext: s.Network.Host(p.name).DialContext}
	s.Cleanup(p.http.CloseIdleConnections)
	fields := `"version":"1.0","supportedConnectionTypes":["long-polling"],"ext":` + string(s.newLogin())
	p.id = p.request(bayeux.MetaHandshake, fields).ClientID
	if failure := p.subscribe(append([]string{plainChannel}, channels...)...); failure != "" {
		s.Fatalf("%s cannot subscribe: %s", p.name, failure)
	}
	p.connect()
	s.pollers = append(s.pollers, p)
	return p
}

// addPollers starts n pollers that keep polling, with a pause after each reply.
func (s *askScene) addPollers(n int, pause time.Duration, channels ...string) {
	s.Helper()
	for range n {
		s.addPoller(channels...).keepPolling(pause)
	}
}

// request sends a message and returns its reply. The poller must not be a subscriber of the message's channel.
func (p *poller) request(channel, fields string) bayeux.Message {
	p.lastRequest = time.Now()
	reply := bayeux.Message{Error: "no reply"}
	for _, m := range p.send(&p.front.Process, fmt.Sprintf(`"channel":%q,%s`, channel, fields)) {
		if m.Channel == channel {
			reply = m
		} else {
			p.hear(m.Data.Text())
		}
	}
	took := time.Since(p.lastRequest)
	if took > replyLimit || reply.Channel == "" {
		p.Errorf("%s: %s ended after %v with the error %q, want a reply within %v", p.name, channel, took, reply.Error, replyLimit)
	}
	if reply.Error != "" {
		p.Note("%s: %s fails after %v: %s %s", p.name, channel, took, reply.Error, reply.Ext)
	}
	if strings.HasPrefix(reply.Error, "402:") {
		p.ending = fmt.Sprint(reply.Error, " ", reply.Ext)
		p.endedAt = time.Now()
	}
	return reply
}

func (p *poller) hear(text string) {
	name, rest, _ := strings.Cut(text, " ")
	number, _, _ := strings.Cut(rest, " ")
	n, _ := strconv.Atoi(number)
	if n != p.heard[name]+1 {
		p.Errorf("%s got %d after %d from %s", p.name, n, p.heard[name], name)
	}
	p.heard[name] = n
}

func (p *poller) hasEnded() bool { return p.ending != "" }

// connect polls once, and reports whether that has succeeded.
func (p *poller) connect() bool {
	reply := p.request(bayeux.MetaConnect, `"connectionType":"long-polling","advice":{"timeout":0}`)
	if reply.Error == "" {
		return true
	}
	if !p.hasEnded() && reply.Advice.Field("reconnect").Text() != "retry" {
		p.Errorf("%s: a connect has the error %q and the advice %s, want retry", p.name, reply.Error, reply.Advice)
	}
	return false
}

func (p *poller) subscribe(channels ...string) (failure string) {
	list, _ := json.Marshal(channels)
	failure = p.request(bayeux.MetaSubscribe, `"subscription":`+string(list)).Error
	if failure == "" {
		p.channels = append(p.channels, channels...)
	}
	return failure
}

// repeat takes a step after each pause, until the session ends or stop is called.
func (p *poller) repeat(pause time.Duration, step func()) {
	ctx, cancel := context.WithCancel(p.Context())
	var running sync.WaitGroup
	p.stop = func() {
		cancel()
		running.Wait()
	}
	p.Cleanup(p.stop)
	running.Go(func() {
		for !p.hasEnded() && sleep.For(ctx, pause) {
			step()
		}
	})
}

func (p *poller) keepPolling(pause time.Duration) { p.repeat(pause, func() { p.connect() }) }

// pollUntilEmpty polls until a successful connect brings no message, or the session ends.
func (p *poller) pollUntilEmpty() {
	const maxPolls = 20
	for range maxPolls {
		before := maps.Clone(p.heard)
		if p.hasEnded() || (p.connect() && maps.Equal(before, p.heard)) {
			return
		}
	}
	p.Errorf("%s has not emptied its queue in %d polls", p.name, maxPolls)
}

func (p *poller) isAt(k *simcloud.Comet) bool { return k.Server.Session(p.id) != nil }

// expectContinued fails the test unless the poller has its session, its subscriptions, and all that the feeds have sent it.
func (p *poller) expectContinued(feeds ...*feed) {
	p.Helper()
	if p.hasEnded() {
		p.Errorf("%s was told to handshake: %s", p.name, p.ending)
		return
	}
	got := slices.Sorted(slices.Values(p.comet().Server.Session(p.id).Subscriptions()))
	if want := slices.Sorted(slices.Values(p.channels)); !slices.Equal(got, want) {
		p.Errorf("%s has the subscriptions %v, want %v", p.name, got, want)
	}
	for _, f := range feeds {
		if slices.Contains(p.channels, f.channel) && p.heard[f.name] != f.last {
			p.Errorf("%s got %d of %d from %s on %s", p.name, p.heard[f.name], f.last, f.name, f.channel)
		}
	}
}
