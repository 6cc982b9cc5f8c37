package client

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"time"

	"github.com/halleycomet/halley/bayeux"
)

// polling is a connection over HTTP requests: one at a time for /meta/connect, and
// one at a time for everything else, as all Bayeux clients do it.
type polling struct {
	// Fixed after construction.
	c        *Client
	requests *http.Transport
	client   *http.Client
	connect  chan struct{} // holds one element while a /meta/connect is out
	other    chan struct{} // holds one element while another request is out
	life     context.Context
	end      context.CancelFunc
}

func (c *Client) newPolling() *polling {
	dial := c.cfg.Dial
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	t := &http.Transport{
		DialContext:         dial,
		Proxy:               c.cfg.Proxy,
		TLSClientConfig:     c.cfg.cloneTLS(), // the transport changes it
		TLSHandshakeTimeout: c.cfg.MaxNetworkDelay,
		MaxIdleConnsPerHost: 2,
		IdleConnTimeout:     time.Minute,
	}
	p := &polling{
		c:        c,
		requests: t,
		client: &http.Client{
			Transport: t,
			// A handshake may carry a secret: it goes to the URL that was named, or nowhere.
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
		connect: make(chan struct{}, 1),
		other:   make(chan struct{}, 1),
	}
	p.life, p.end = context.WithCancel(context.Background())
	return p
}

func (p *polling) transport() Transport { return LongPolling }
func (p *polling) sendReceipt(uint64)   {} // each connect carries the count

func (p *polling) failure() error          { return ErrClosed }
func (p *polling) broken() <-chan struct{} { return p.life.Done() }

func (p *polling) exchange(ctx context.Context, out batch, wait time.Duration) ([]Reply, error) {
	slot := p.other
	if out.connect {
		slot = p.connect
	}
	select {
	case slot <- struct{}{}:
		defer func() { <-slot }()
	case <-p.life.Done():
		return nil, ErrClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	body, err := p.post(ctx, out, wait)
	if err != nil {
		return nil, err
	}
	msgs, err := bayeux.Parse(body)
	if err != nil {
		err = fmt.Errorf("%w: %w", ErrProtocol, err)
		body = bytes.TrimSpace(body)
		if !bytes.HasPrefix(body, []byte("[")) || !bytes.HasSuffix(body, []byte("]")) {
			err = noBatchError{err}
		}
		return nil, err
	}
	k := newCall(out.ids)
	err = p.c.dispatchMessages(p, msgs, func(m *bayeux.Message) func() {
		i := k.indexOfRequest(m)
		if i < 0 {
			return nil
		}
		return func() { k.setReply(i, m) }
	})
	if err == nil && k.unanswered > 0 {
		err = noBatchError{fmt.Errorf("%w: a request was not answered", ErrProtocol)}
	}
	if err != nil {
		return nil, err
	}
	return k.replies, nil
}

// post sends one request and returns the body of its answer.
func (p *polling) post(ctx context.Context, out batch, wait time.Duration) ([]byte, error) {
	var acks *acks
	if out.connect {
		_, acks = p.c.sessionCounters()
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(p.life, func() { cancel(nil) })()
	defer time.AfterFunc(wait, func() {
		if acks.waitForSilence(p.c.cfg.MaxNetworkDelay, ctx.Done()) {
			cancel(ErrTimeout)
		}
	}).Stop()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, p.c.url, bytes.NewReader(out.body))
	if err != nil {
		return nil, err
	}
	req.Header, req.Host = p.c.requestHeader(), p.c.site.Host
	req.Header.Set("Content-Type", "application/json;charset=UTF-8")
	body, err := p.roundTrip(req, acks)
	switch {
	case err == nil:
		return body, nil
	case p.life.Err() != nil:
		return nil, ErrClosed
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	}
	return nil, err
}

func (p *polling) roundTrip(req *http.Request, acks *acks) ([]byte, error) {
	resp, err := p.client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	p.c.jar.SetCookies(p.c.site, resp.Cookies())
	if resp.StatusCode != http.StatusOK {
		return nil, statusError(resp)
	}
	r := io.LimitReader(resp.Body, min(p.c.cfg.MaxMessageSize, math.MaxInt64-1)+1)
	if acks != nil {
		r = batchReader{r, acks}
	}
	body, err := io.ReadAll(r)
	if err == nil && int64(len(body)) > p.c.cfg.MaxMessageSize {
		return nil, ErrTooLarge
	}
	return body, err
}

// close ends the requests that are out and the idle connections.
func (p *polling) close(context.Context, string) {
	p.end()
	for _, slot := range []chan struct{}{p.connect, p.other} {
		slot <- struct{}{} // wait for the request, and never release the slot
	}
	p.requests.CloseIdleConnections()
}
