package main

import (
	"bytes"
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

func userCommand() cli.Command {
	return cli.Command{
		Name:    "user",
		Args:    "URL NAME",
		Brief:   "Print a user's sessions on all comets, and recently ended sessions and refused handshakes, as JSON.",
		MinArgs: 2,
		MaxArgs: 2,
		Declare: func(s *cli.Settings) cli.Action {
			caller := apiCaller{client: &clientFlags{}, timeout: 10 * time.Second}
			caller.client.declareHTTP(s)
			caller.declare(s)
			s.Duration(&caller.timeout, "timeout", "How long to wait for the response.").NoEnv()
			return cli.Action{Check: caller.client.check, Run: func(ctx context.Context, call cli.Call) error {
				// Dots too, or a proxy might take the name ".." for a step up.
				name := strings.ReplaceAll(url.PathEscape(call.Args[1]), ".", "%2E")
				answer, err := caller.call(ctx, http.MethodGet, call.Args[0], "users/"+name, "")
				if err != nil {
					return err
				}
				var text bytes.Buffer
				_ = json.Indent(&text, answer, "", "  ") // it is valid
				_, err = call.Stdout.Write(escape.Lines(text.Bytes()))
				return err
			}}
		},
	}
}

// apiCaller is how the tools use the HTTP API.
type apiCaller struct {
	token   string
	client  *clientFlags
	timeout time.Duration
}

func (c *apiCaller) declare(s *cli.Settings) {
	s.Secret(&c.token, "api-token", "The comets' token for the HTTP API. If several are listed, the first is sent.")
}

// publish sends a message to a user or, if that is nil, to the channel's subscribers.
func (c *apiCaller) publish(ctx context.Context, address string, user *string, channel string, data bayeux.RawJSON) error {
	body := `{"channel":` + bayeux.String(channel) + `,"data":` + data + `}`
	if user != nil {
		body = body.With("user", bayeux.String(*user))
	}
	_, err := c.call(ctx, http.MethodPost, address, "publish", string(body))
	return err
}

// call sends one request to the server of a Bayeux URL, and returns the JSON of a successful answer.
func (c *apiCaller) call(ctx context.Context, method, address, path, body string) ([]byte, error) {
	token, _, _ := strings.Cut(c.token, ",")
	u, err := url.Parse(address)
	switch {
	case err != nil || u.Hostname() == "" || (u.Scheme != "http" && u.Scheme != "https") || u.User != nil:
		return nil, cli.Usagef("%q is not a URL like http://host:port/cometd", redact.URL(address))
	case token == "":
		return nil, cli.Usagef("set HALLEY_API_TOKEN as on the comets")
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, u.Scheme+"://"+u.Host+api.Prefix+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header, err = crowd.Authorize(c.client.header, nil, strings.TrimSpace(token))
	if err != nil {
		return nil, cli.Usagef("%v", err)
	}
	request.Header.Set("Content-Type", "application/json")
	request.Host = cmp.Or(request.Header.Get("Host"), request.Host)
	// A transport follows no redirect, which would send the token to a server that nobody has named.
	transport := &http.Transport{Proxy: cli.Proxy(ctx, true), DialContext: testhook.DialFunc(ctx), TLSClientConfig: c.client.config, DisableKeepAlives: true}
	response, err := transport.RoundTrip(request)
	if errors.Is(err, context.DeadlineExceeded) {
		return nil, timeoutError(c.timeout, nil)
	} else if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(io.LimitReader(response.Body, maxData))
	switch why := bayeux.RawJSON(answer).Field("message").Text(); {
	case err != nil:
		return nil, fmt.Errorf("read the response: %w", err)
	case response.StatusCode == http.StatusOK && json.Valid(answer):
		return answer, nil
	case why != "":
		return nil, fmt.Errorf("HTTP status %d: %s", response.StatusCode, escape.Text(why))
	case response.StatusCode == http.StatusRequestEntityTooLarge:
		return nil, errors.New("the message is too large")
	}
	return nil, fmt.Errorf("HTTP status %d, and not from the API: do the comets have HALLEY_API_TOKEN?", response.StatusCode)
}
