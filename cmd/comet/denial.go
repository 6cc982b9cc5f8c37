package main

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/crowd/chaos"
)

// explainError adds the likely cure to the error of a tool that a server has turned away.
func (e *entry) explainError(address string, err error) error {
	err = cmp.Or(redirected(address, err), err)
	var origin string
	if e.header.Get("Origin") == "" {
		origin = "; a comet takes a cookie only with --header 'Origin: SITE'"
	}
	switch {
	case !isDenial(err):
		return err
	case len(e.login) > 0:
		return fmt.Errorf("%w; check the user and password of --login, and that a balancer keeps users on the server of their login%s", err, origin)
	case e.header.Get("Cookie") != "" && e.takesLogin:
		return fmt.Errorf("%w; the cookie may have expired, or be another server's: --login gets a new one%s", err, origin)
	case e.header.Get("Cookie") != "":
		return fmt.Errorf("%w; the cookie may have expired, or be another server's%s", err, origin)
	case e.hasCredentials(address):
		return err
	}
	return fmt.Errorf("%w; if the server wants a token, set HALLEY_TOKEN; %s", err, e.adviseLogin())
}

func (e *entry) adviseLogin() string {
	const advice = "for a login in a session, use --header 'Cookie: NAME=VALUE'"
	if e.takesLogin {
		return advice + " or --login"
	}
	return advice
}

// isDenial is [crowd.IsDenial] for the errors of all tools.
func isDenial(err error) bool {
	if status, ok := errors.AsType[*client.StatusError](err); ok {
		return crowd.IsDenial(crowd.StatusError(status.Status))
	}
	if refused, ok := errors.AsType[*client.ReplyError](err); ok {
		return refused.Channel == bayeux.MetaHandshake && errors.Is(err, client.ErrAdvisedNone)
	}
	return crowd.IsDenial(err) || errors.Is(err, chaos.ErrDenied)
}

// hasCredentials reports whether there is a token, a login, a user in the URL, or a header that might stand for one.
func (e *entry) hasCredentials(address string) bool {
	u, err := url.Parse(address)
	return e.token != "" || len(e.login) > 0 || len(e.header) > len(e.header["Host"]) || err == nil && u.User != nil
}
