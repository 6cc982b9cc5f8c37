package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/files/tlsfiles"
	"github.com/halleycomet/halley/internal/metafields"
	"github.com/halleycomet/halley/internal/net/testhook"
	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/program/redact"
)

// clientFlags has what a tool needs to get into a server: CAs, headers, a token, fields and a login.
type clientFlags struct {
	caFile      string
	headerLines []string
	token       string
	fieldsText  string
	login       crowd.Login
	takesLogin  bool // the tool has --login

	// set by check
	config *tls.Config
	header http.Header
	fields *metafields.Template
}

// declareHTTP declares what any request needs, also one to the API.
func (f *clientFlags) declareHTTP(s *cli.Settings) {
	s.String(&f.caFile, "ca-file", "FILE", "PEM file with the certificate authorities (CAs) to trust for https and wss URLs. If "+
		"empty, the system's CAs are used.").NoEnv()
	s.Repeated(&f.headerLines, "header", "'NAME: VALUE'", "Header to send with each request, such as Cookie or Host. Can be repeated.").NoEnv()
}

func (f *clientFlags) declare(s *cli.Settings) {
	f.declareHTTP(s)
	s.Secret(&f.token, "token", "Token (JWT) to send as Authorization: Bearer.")
	s.Secret(&f.fieldsText, "fields", `Object to merge into each /meta/ message, for a server that takes credentials there, as in `+
		`'{"ext":{"user":"test{n}","key":"secret"}}'. {n} counts the clients from 1. It never goes into a publish.`).AlsoFlag("JSON")
}

func (f *clientFlags) declareLogin(s *cli.Settings) {
	f.takesLogin = true
	s.Pairs((*[]string)(&f.login), "login", "PATH BODY", "Log each client in first, and keep its cookies, as in --login /app/login 'user=test{n}&password=secret'. "+
		"{n} counts the clients from 1. The body is a form or JSON; without one, the request is a GET. Can be repeated, for several steps. "+
		"A form also submits the hidden fields, such as a CSRF token, of the page that the previous step fetched.").NoEnv()
}

func (f *clientFlags) check() error {
	var caErr, headerErr, fieldsErr error
	f.config, caErr = tlsfiles.Client(f.caFile)
	if caErr != nil {
		caErr = fmt.Errorf("--ca-file: %w", caErr)
	}
	loginErr := f.login.Validate()
	if loginErr != nil {
		loginErr = fmt.Errorf("--login: %w", loginErr)
	}
	f.header, headerErr = parseHeaders(f.headerLines)
	_, tokenErr := crowd.Authorize(f.header, nil, f.token)
	f.fields, fieldsErr = metafields.Parse(f.fieldsText)
	if fieldsErr != nil {
		fieldsErr = fmt.Errorf("--fields or HALLEY_FIELDS: %w", fieldsErr)
	}
	return errors.Join(caErr, headerErr, tokenErr, loginErr, fieldsErr)
}

// authorizeURL returns a URL from the command line without its user, and the header of requests to it.
func (f *clientFlags) authorizeURL(address string) (*url.URL, http.Header, error) {
	u, err := url.Parse(address)
	if err != nil || u.Hostname() == "" || !slices.Contains([]string{"http", "https", "ws", "wss"}, u.Scheme) {
		return nil, nil, cli.Usagef("%q is not a URL like http://host:port/cometd", redact.URL(address))
	}
	header, err := crowd.Authorize(f.header, u.User, f.token)
	if err != nil {
		return nil, nil, cli.Usagef("%v", err)
	}
	u.User = nil
	return u, header, nil
}

// logIn makes the requests of --login, if any, at the server of a URL, and returns the user's cookies.
func (f *clientFlags) logIn(ctx context.Context, address string, user int) (*crowd.Jar, error) {
	u, header, err := f.authorizeURL(address)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	transport := &http.Transport{Proxy: cli.Proxy(ctx, true), DialContext: testhook.DialFunc(ctx), TLSClientConfig: f.config.Clone()}
	browser := crowd.Browser{Server: u, Transport: transport, Header: header, Cookies: &crowd.Jar{}}
	return browser.Cookies, browser.LogIn(ctx, f.login, user)
}

// newClient creates the client of a user with the cookies of a login, which may be nil. It can fail only because of the command line.
func (f *clientFlags) newClient(ctx context.Context, cfg client.Config, cookies *crowd.Jar, user int) (*client.Client, error) {
	u, header, err := f.authorizeURL(cfg.URL)
	if err != nil {
		return nil, err
	}
	cookies.AddTo(header)
	cfg.Proxy = cli.Proxy(ctx, f.hasCredentials(cfg.URL))
	cfg.URL, cfg.Header, cfg.TLS = u.String(), header, f.config
	cfg.MetaFields = f.fields.For(user)
	cfg.Dial = testhook.DialFunc(ctx)
	c, err := client.New(cfg)
	if err != nil {
		return nil, cli.Usagef("%v", err)
	}
	return c, nil
}

// ownHeaders are those that the transports must set themselves, besides Sec-WebSocket-*.
var ownHeaders = []string{"Accept-Encoding", "Connection", "Content-Length", "Content-Type", "Expect", "Transfer-Encoding", "Upgrade"}

// parseHeaders reads the values of --header. They may be secrets, so an error gives only their position.
func parseHeaders(lines []string) (http.Header, error) {
	header := http.Header{}
	var errs []error
	for i, line := range lines {
		if err := addHeader(header, line); err != nil {
			errs = append(errs, fmt.Errorf("--header number %d: %w", i+1, err))
		}
	}
	return header, errors.Join(errs...)
}

func addHeader(header http.Header, line string) error {
	name, value, _ := strings.Cut(line, ":")
	name, value = http.CanonicalHeaderKey(name), strings.TrimSpace(value)
	before := header.Get(name)
	switch {
	case !httpguts.ValidHeaderFieldName(name) || value == "":
		return errors.New("write it as 'Name: value', with the quotes")
	case !httpguts.ValidHeaderFieldValue(value):
		return errors.New("the value has a line break or another control character")
	case slices.Contains(ownHeaders, name) || strings.HasPrefix(name, "Sec-Websocket-"):
		return fmt.Errorf("%s is set by the transport", name)
	case name == "Host" && !httpguts.ValidHostHeader(value):
		return errors.New("the value of Host must be like example.com or example.com:8080")
	case before != "" && (name == "Host" || name == "Authorization"):
		return fmt.Errorf("%s can be given only once", name)
	case before != "" && name == "Cookie":
		header.Set(name, before+"; "+value)
	default:
		header.Add(name, value)
	}
	return nil
}

// explainError adds the likely cure to the error of a tool that a server has turned away, and hides the values of --fields.
// All tools get their hints about logins from here.
func (f *clientFlags) explainError(address string, err error) error {
	if err == nil {
		return nil
	}
	err = f.explainDenial(address, crowd.HideFields(cmp.Or(redirectError(address, err), err), f.fields))
	hasOtherCredentials := f.fields == nil && f.hasCredentials(address)
	if crowd.MayNeedFields(err) && !hasOtherCredentials {
		return fmt.Errorf("%w; %s", err, crowd.FieldsAdvice)
	}
	return err
}

// explainDenial adds the cures that lie in tokens, cookies and logins.
func (f *clientFlags) explainDenial(address string, err error) error {
	var origin string
	if f.header.Get("Origin") == "" {
		origin = "; a comet takes a cookie only with --header 'Origin: SITE'"
	}
	switch {
	case !crowd.IsDenial(err):
		return err
	case len(f.login) > 0:
		return fmt.Errorf("%w; check the user and password of --login, that --login fetches a page with any CSRF token before and after the form, "+
			"and that a balancer keeps users on the server of their login%s", err, origin)
	case f.header.Get("Cookie") != "" && f.takesLogin:
		return fmt.Errorf("%w; the cookie may have expired, or be another server's: --login gets a new one%s", err, origin)
	case f.header.Get("Cookie") != "":
		return fmt.Errorf("%w; the cookie may have expired, or be another server's%s", err, origin)
	case f.hasCredentials(address):
		return err
	}
	advice := "if the server wants a token, set HALLEY_TOKEN; for a login in a session, use --header 'Cookie: NAME=VALUE'"
	if f.takesLogin {
		advice += " or --login"
	}
	return fmt.Errorf("%w; %s", err, advice)
}

// hasCredentials reports whether there is a token, fields, a login, a user in the URL, or a header that might stand for one.
func (f *clientFlags) hasCredentials(address string) bool {
	u, err := url.Parse(address)
	hasOtherHeader := len(f.header) > len(f.header["Host"])
	hasUserInURL := err == nil && u.User != nil
	return f.token != "" || f.fields != nil || len(f.login) > 0 || hasOtherHeader || hasUserInURL
}

// redirectError returns an error with the URL that a server redirects to, or nil if it does not. The
// client does not follow redirects, which would send its token to a server that nobody has named.
func redirectError(address string, err error) error {
	var status *client.StatusError
	if !errors.As(err, &status) || status.Location == "" || status.Location == address {
		return nil
	}
	if u, err := url.Parse(address); err == nil {
		address = u.Redacted()
	}
	return crowd.RedirectError{From: address, To: status.Location, Status: status.Status}
}
