package main

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/program/escape"
)

func userCommand() cli.Command {
	return cli.Command{
		Name:    "user",
		Args:    "URL NAME",
		Brief:   "Print a user's sessions on all comets as JSON. That includes recently ended sessions and refused handshakes.",
		MinArgs: 2,
		MaxArgs: 2,
		Declare: func(s *cli.Settings) cli.Action {
			caller := apiCaller{client: &clientFlags{}, timeout: 10 * time.Second}
			caller.client.declareHTTP(s)
			caller.declare(s)
			s.Duration(&caller.timeout, "timeout", "How long to wait for the response.").NoEnv()
			return cli.Action{Check: caller.client.check, Run: func(ctx context.Context, call cli.Call) error {
				if err := caller.prepare(ctx, call.Args[0]); err != nil {
					return err
				}
				// Dots too, or a proxy might take the name ".." for a step up.
				name := strings.ReplaceAll(url.PathEscape(call.Args[1]), ".", "%2E")
				answer, err := caller.call(ctx, http.MethodGet, "users/"+name, "", "")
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
