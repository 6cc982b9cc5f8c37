package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet/api"
	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/net/testhook"
	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/program/escape"
	"github.com/halleycomet/halley/internal/program/redact"
)

// apiIdleTimeout is below that of common proxies, so that a publish does not meet a closing connection.
const apiIdleTimeout = 1500 * time.Millisecond

// apiCaller is how the tools use the HTTP API.
type apiCaller struct {
	token   string
	client  *clientFlags
	timeout time.Duration
	sender  *string // in whose name it publishes, or nil

	// set by prepare
	root      string
	header    http.Header
	transport *http.Transport
}

func (c *apiCaller) declare(s *cli.Settings) {
	s.Secret(&c.token, "api-token", "The comets' token for the HTTP API. If several are listed, the first is sent.")
}

// prepare directs the calls at the server of a Bayeux URL.
func (c *apiCaller) prepare(ctx context.Context, address string) error {
	token, _, _ := strings.Cut(c.token, ",")
	u, err := url.Parse(address)
	switch {
	case err != nil || u.Hostname() == "" || (u.Scheme != "http" && u.Scheme != "https") || u.User != nil:
		return cli.Usagef("%q is not a URL like http://host:port/cometd", redact.URL(address))
	case token == "":
		return cli.Usagef("set HALLEY_API_TOKEN as on the comets")
	}
	c.root = u.Scheme + "://" + u.Host + api.Prefix
	c.header, err = crowd.Authorize(c.client.header, nil, strings.TrimSpace(token))
	if err != nil {
		return cli.Usagef("%v", err)
	}
	c.header.Set("Content-Type", "application/json")
	// A transport follows no redirect, which would send the token to a server that nobody has named.
	c.transport = &http.Transport{Proxy: cli.Proxy(ctx, true), DialContext: testhook.DialFunc(ctx), TLSClientConfig: c.client.config, DisableKeepAlives: true}
	return nil
}

// keepConnection lets the calls share a connection, until hangUp is called.
func (c *apiCaller) keepConnection() (hangUp func()) {
	c.transport.DisableKeepAlives = false
	c.transport.IdleConnTimeout = apiIdleTimeout
	return c.transport.CloseIdleConnections
}

// publish sends a message to a user or, if that is nil, to the channel's subscribers.
func (c *apiCaller) publish(ctx context.Context, user *string, channel string, data bayeux.RawJSON, idempotencyKey string) error {
	body := `{"channel":` + bayeux.String(channel) + `,"data":` + data + `}`
	if user != nil {
		body = body.With("user", bayeux.String(*user))
	}
	if c.sender != nil {
		body = body.With("sender", bayeux.String(*c.sender))
	}
	_, err := c.call(ctx, http.MethodPost, "publish", string(body), idempotencyKey)
	return err
}

// call sends one request, and returns the JSON of a successful answer. The key may be empty.
func (c *apiCaller) call(ctx context.Context, method, path, body, idempotencyKey string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, c.root+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header = c.header.Clone()
	if idempotencyKey != "" {
		request.Header.Set("Idempotency-Key", idempotencyKey)
	}
	request.Host = cmp.Or(request.Header.Get("Host"), request.Host)
	response, err := c.transport.RoundTrip(request)
	if errors.Is(err, context.DeadlineExceeded) {
		return nil, timeoutError(c.timeout, nil)
	} else if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(io.LimitReader(response.Body, maxData))
	if err != nil {
		return nil, fmt.Errorf("read the response: %w", err)
	}
	if response.StatusCode != http.StatusOK || !json.Valid(answer) {
		fields := bayeux.RawJSON(answer)
		return nil, &apiError{status: response.StatusCode, code: fields.Field("error").Text(), message: fields.Field("message").Text()}
	}
	return answer, nil
}

// apiError is a response other than a success. It has no code and no message if it does not come from the API.
type apiError struct {
	status        int
	code, message string
}

func (e *apiError) Error() string {
	switch {
	case e.message != "":
		return fmt.Sprintf("HTTP status %d: %s", e.status, escape.Text(e.message))
	case e.status == http.StatusRequestEntityTooLarge:
		return "the message is too large"
	case e.status >= http.StatusInternalServerError:
		return fmt.Sprintf("HTTP status %d, and not from the API: no comet with HALLEY_API_TOKEN is available", e.status)
	}
	return fmt.Sprintf("HTTP status %d, and not from the API: do the comets have HALLEY_API_TOKEN?", e.status)
}
