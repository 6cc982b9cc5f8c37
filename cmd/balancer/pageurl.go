package main

import (
	"context"
	"fmt"
	"net/url"

	"github.com/halleycomet/halley/internal/program/cli"
)

func pageCommand() cli.Command {
	return cli.Command{
		Name:  "page",
		Brief: "Print the URL of the admin dashboard, with the admin token.",
		Declare: func(s *cli.Settings) cli.Action {
			admin := declareAdmin(s)
			return cli.Action{
				Check: func() error { return admin.checkSettings(s) },
				Run: func(_ context.Context, call cli.Call) error {
					_, err := fmt.Fprintln(call.Stdout, pageURL(admin.addr, admin.token))
					return err
				},
			}
		},
	}
}

// pageURL puts the token into the fragment, which browsers send to no server. The address is not tried, since it may be
// one that only the browser reaches, such as a container's published port.
func pageURL(addr, token string) string {
	page := "http://" + dialAddr(addr) + "/"
	if token == "" {
		return page
	}
	return page + "#token=" + url.QueryEscape(token)
}
