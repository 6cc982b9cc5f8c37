package crowd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"path"
	"strconv"
	"strings"
)

// Login is the requests that log a user in, in their order. Each is a path, for a GET, or a path, a space and a form or
// JSON, for a POST. {n} stands for the user's number. A form also gets the hidden fields from the page that the
// previous request has fetched. No error quotes a query or a body.
type Login []string

const (
	maxRedirects = 10
	maxLoginPage = 1 << 20 // what is read of an answer's header, and of its body, in bytes
)

// Validate checks the paths.
func (l Login) Validate() error {
	for _, request := range l {
		path, _, _ := strings.Cut(request, " ")
		if _, err := url.ParseRequestURI(path); err != nil || !strings.HasPrefix(path, "/") {
			return errors.New("must begin with a path on the server, as in --login /app/login 'user=test{n}&password=secret'")
		}
	}
	return nil
}

// Browser makes the requests of a login.
type Browser struct {
	Server    *url.URL // any of its URLs
	Transport *http.Transport
	Header    http.Header
	Cookies   *Jar
}

// LogIn makes the requests for the user with this number, and keeps their cookies.
func (b Browser) LogIn(ctx context.Context, login Login, user int) error {
	b.Transport.MaxResponseHeaderBytes, b.Transport.DisableKeepAlives = maxLoginPage, true
	b.Cookies.setCSRFToken("")
	var page loginPage
	for _, request := range login {
		path, body, _ := strings.Cut(strings.ReplaceAll(request, "{n}", strconv.Itoa(user)), " ")
		if isForm := body != "" && !json.Valid([]byte(body)); isForm {
			body = page.withHiddenFields(path, body)
		}
		var err error
		if page, err = b.visitPage(ctx, path, body); err != nil {
			pattern, _, _ := strings.Cut(request, " ")
			return fmt.Errorf("log in at %s: %w", cutParameters(pattern), err)
		}
	}
	b.Cookies.setCSRFToken(page.csrfToken)
	return nil
}

// visitPage follows redirects within the server. One that leaves it ends the visit, so that no secret goes elsewhere.
func (b Browser) visitPage(ctx context.Context, path, body string) (loginPage, error) {
	site := url.URL{Scheme: strings.Replace(b.Server.Scheme, "ws", "http", 1), Host: b.Server.Host}
	beganWithPost := body != ""
	for range maxRedirects {
		r, err := b.sendRequest(ctx, site.String()+path, body)
		staysOnSite := r.location != nil && (r.location.Host == site.Host || r.location.Host == b.Header.Get("Host"))
		isLandingPage := beganWithPost && body == ""
		switch {
		case err != nil:
			return loginPage{}, err
		case r.status == http.StatusNotFound && isLandingPage: // the login has succeeded, but the application has no home page
			return r.page, nil
		case r.status >= http.StatusBadRequest:
			return loginPage{}, StatusError(r.status)
		case r.status/100 != 3 || !staysOnSite:
			return r.page, nil
		case r.status != http.StatusTemporaryRedirect && r.status != http.StatusPermanentRedirect:
			body = ""
		}
		path = r.location.RequestURI()
	}
	return loginPage{}, errors.New("too many redirects")
}

type loginResponse struct {
	status   int
	location *url.URL
	page     loginPage
}

func (b Browser) sendRequest(ctx context.Context, address, body string) (loginResponse, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, strings.NewReader(body))
	if err != nil {
		return loginResponse{}, errors.New("invalid URL") // the cause quotes it
	}
	request.Header.Set("Accept", "text/html,*/*")
	maps.Copy(request.Header, b.Header)
	request.Host = cmp.Or(b.Header.Get("Host"), request.Host)
	b.Cookies.AddTo(request.Header)
	if body != "" {
		request.Method = http.MethodPost
		request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	if json.Valid([]byte(body)) {
		request.Header.Set("Content-Type", "application/json")
	}
	answer, err := b.Transport.RoundTrip(request)
	if err != nil {
		return loginResponse{}, err
	}
	defer answer.Body.Close()
	b.Cookies.storeCookies(answer)
	location, _ := answer.Location() // nil without one
	text, err := io.ReadAll(io.LimitReader(answer.Body, maxLoginPage))
	return loginResponse{answer.StatusCode, location, parseLoginPage(request.URL, text)}, err
}

// LogIn logs a user in, from the address of a client.
func (d *Dialer) LogIn(ctx context.Context, login Login, user, client int, cookies *Jar) error {
	ctx, cancel := context.WithTimeout(ctx, d.timeout)
	defer cancel()
	dial := func(context.Context, string, string) (net.Conn, error) { return d.dialAs(ctx, client) }
	transport := &http.Transport{DialContext: dial, DialTLSContext: dial}
	return Browser{Server: d.target, Transport: transport, Header: d.headerOf(client), Cookies: cookies}.LogIn(ctx, login, user)
}

// RedirectError tells where a server sends its clients instead.
type RedirectError struct {
	From, To string
	Status   int
}

func (e RedirectError) Error() string {
	if e.leadsToLogin() {
		return fmt.Sprintf("%s redirects to %s, which looks like a login page", e.From, cutParameters(e.To))
	}
	return fmt.Sprintf("%s redirects to %s; use that URL", e.From, e.To)
}

// leadsToLogin tells a login redirect from a moved endpoint, whose redirect is permanent or keeps the last segment.
func (e RedirectError) leadsToLogin() bool {
	permanent := e.Status == http.StatusMovedPermanently || e.Status == http.StatusPermanentRedirect
	return !permanent && path.Base(cutParameters(e.From)) != path.Base(cutParameters(e.To))
}

// cutParameters returns a URL without the parts that may have a password or the id of a session.
func cutParameters(address string) string {
	if i := strings.IndexAny(address, ";?#"); i >= 0 {
		return address[:i]
	}
	return address
}
