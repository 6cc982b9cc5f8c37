package simcloud

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/halleycomet/halley/bayeux"
)

// deliveryTime is ample for a message to cross a healthy cloud, and for a duplicate to follow it.
const deliveryTime = time.Second

// CheckDelivery has every running client publish on a channel. Each client that was started with that channel must get
// each of these messages exactly once.
func (c *Cloud) CheckDelivery(channel string) {
	c.Helper()
	clients := slices.DeleteFunc(slices.Clone(c.Clients), func(k *Client) bool { return k.ctx.Err() != nil })
	var sent []bayeux.RawJSON
	for _, k := range clients {
		data := bayeux.RawJSON(fmt.Sprintf(`"from %s at %v"`, k.Name(), time.Since(c.began)))
		if err := k.Publish(k.ctx, channel, data); err != nil {
			c.Errorf("%s cannot publish: %v", k.Name(), err)
			continue
		}
		sent = append(sent, data)
	}
	time.Sleep(deliveryTime)
	subscribers := slices.DeleteFunc(clients, func(k *Client) bool { return !slices.Contains(k.channels, channel) })
	if len(subscribers) == 0 {
		c.Errorf("no client has subscribed to %s", channel)
	}
	for _, k := range subscribers {
		got := make(map[bayeux.RawJSON]int)
		for _, m := range k.Messages(channel) {
			got[m.Data]++
		}
		for _, data := range sent {
			if got[data] != 1 {
				c.Errorf("%s got %s %d times", k.Name(), data, got[data])
			}
		}
	}
}

// Stream is the numbers 0, 1, 2 ... that a client publishes on a channel while a test goes on.
type Stream struct {
	// Accepted has the numbers whose publish has succeeded, and Failed the errors of the others. Read them after Stop.
	Accepted []int
	Failed   []error

	cloud   *Cloud
	channel string
	cancel  context.CancelFunc
	ended   chan struct{}
}

// Stream publishes on a channel of its own until the stream or the client is stopped. It waits for each reply, and then
// for the pause. No number is published twice.
func (k *Client) Stream(channel string, pause time.Duration) *Stream {
	ctx, cancel := context.WithCancel(k.ctx)
	s := &Stream{cloud: k.cloud, channel: channel, cancel: cancel, ended: make(chan struct{})}
	k.running.Go(func() {
		defer close(s.ended)
		for i := 0; ctx.Err() == nil; i++ {
			if err := k.Publish(k.ctx, channel, bayeux.RawJSON(strconv.Itoa(i))); err != nil {
				s.Failed = append(s.Failed, err)
			} else {
				s.Accepted = append(s.Accepted, i)
			}
			time.Sleep(pause)
		}
	})
	return s
}

// Stop ends the stream, and gives its last number time to arrive.
func (s *Stream) Stop() {
	s.cancel()
	<-s.ended
	time.Sleep(deliveryTime)
	if len(s.Accepted) == 0 {
		s.cloud.Errorf("no number was accepted on %s: %v", s.channel, s.Failed)
	}
}

// Received returns the numbers that a client has received, by session, in the order of their arrival.
func (s *Stream) Received(k *Client) map[string][]int {
	got := make(map[string][]int)
	for _, m := range k.Messages(s.channel) {
		n, err := strconv.Atoi(string(m.Data))
		if err != nil {
			s.cloud.Errorf("%s got %s on the channel of a stream", k.Name(), m.Data)
		}
		got[m.Session] = append(got[m.Session], n)
	}
	return got
}

// Missed returns the accepted numbers that a client has received in none of its sessions.
func (s *Stream) Missed(k *Client) []int {
	missed := slices.Clone(s.Accepted)
	for _, numbers := range s.Received(k) {
		missed = slices.DeleteFunc(missed, func(n int) bool { return slices.Contains(numbers, n) })
	}
	return missed
}
