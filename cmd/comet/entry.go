package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/files/tlsfiles"
	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/program/redact"
)

// entry has what a tool needs to get into a server: CAs, headers, a token and a login.
type entry struct {
	caFile      string
	headerLines []string
	token       string
	login       crowd.Login
	takesLogin  bool // the tool has --login

	// set by check
	config *tls.Config
	header http.Header
}

// declareHTTP declares what any request needs, also one to the API.
func (e *entry) declareHTTP(s *cli.Settings) {
	s.String(&e.caFile, "ca-file", "FILE", "PEM file with the CAs to trust for https and wss URLs. Empty uses the system's.").NoEnv()
	s.Repeated(&e.headerLines, "header", "'NAME: VALUE'", "Header to send with each request, such as Cookie or Host. Can be repeated.").NoEnv()
}

func (e *entry) declare(s *cli.Settings) {
	e.declareHTTP(s)
	s.Secret(&e.token, "token", "Token (JWT) to send as Authorization: Bearer.")
}

func (e *entry) declareLogin(s *cli.Settings) {
	e.takesLogin = true
	s.Pairs((*[]string)(&e.login), "login", "PATH BODY", "Log each client in first, and keep its cookies, as in --login /app/login 'user=test{n}&password=secret'. "+
		"{n} counts the clients from 1. The body is a form or JSON; without one, the request is a GET. Can be repeated, for several steps.").NoEnv()
}

func (e *entry) check() error {
	var caErr, headerErr error
	e.config, caErr = tlsfiles.Client(e.caFile)
	if caErr != nil {
		caErr = fmt.Errorf("--ca-file: %w", caErr)
	}
	loginErr := e.login.Validate()
	if loginErr != nil {
		loginErr = fmt.Errorf("--login: %w", loginErr)
	}
	e.header, headerErr = parseHeaders(e.headerLines)
	_, tokenErr := crowd.Authorize(e.header, nil, e.token)
	return errors.Join(caErr, headerErr, tokenErr, loginErr)
}

// authorizeURL returns a URL from the command line without its user, and the header of requests to it.
func (e *entry) authorizeURL(address string) (*url.URL, http.Header, error) {
	u, err := url.Parse(address)
	if err != nil || u.Hostname() == "" || !slices.Contains([]string{"http", "https", "ws", "wss"}, u.Scheme) {
		return nil, nil, cli.Usagef("%q is not a URL like http://host:port/cometd", redact.URL(address))
	}
	header, err := crowd.Authorize(e.header, u.User, e.token)
	if err != nil {
		return nil, nil, cli.Usagef("%v", err)
	}
	u.User = nil
	return u, header, nil
}

// logIn makes the requests of --login, if any, at the server of a URL, and returns the user's cookies.
func (e *entry) logIn(ctx context.Context, address string, user int) (*crowd.Jar, error) {
	u, header, err := e.authorizeURL(address)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: e.config.Clone()}
	browser := crowd.Browser{Server: u, Transport: transport, Header: header, Cookies: &crowd.Jar{}}
	return browser.Cookies, browser.LogIn(ctx, e.login, user)
}

// newClient creates a client with the cookies of a login, which may be nil. It can fail only because of the command line.
func (e *entry) newClient(cfg client.Config, cookies *crowd.Jar) (*client.Client, error) {
	u, header, err := e.authorizeURL(cfg.URL)
	if err != nil {
		return nil, err
	}
	cookies.AddTo(header)
	cfg.URL, cfg.Header, cfg.TLS = u.String(), header, e.config
	c, err := client.New(cfg)
	if err != nil {
		return nil, cli.Usagef("%v", err)
	}
	return c, nil
}
