package healthcheck

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"syscall"
	"time"

	"github.com/halleycomet/halley/balancer/internal/awake"
	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/net/discovery"
	"github.com/halleycomet/halley/internal/web/endpoint"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// Kind says what a comet is asked by a check.
type Kind string

const (
	// Connect sends a small request that every Bayeux server answers at once without creating a session:
	// a /meta/connect for an unknown session or, to a comet that gossips, an empty array, which its
	// counters ignore.
	Connect Kind = "connect"
	// Bayeux does what a client does: a handshake, a /meta/connect that is not to
	// be held, and a disconnect, on one connection. It finds out when a server still
	// answers but makes no sessions or serves none; each check is a session, which
	// policies, listeners and counters of the server see. A handshake that is denied is
	// an answer.
	Bayeux Kind = "bayeux"
	// HTTP sends a GET request for Settings.Page. A status from 200 to 399 is a success. A comet without pages
	// gets Connect then.
	HTTP Kind = "http"
)

// Result is how a check ended; the metric label.
type Result string

const (
	OK      Result = "ok"
	Leaving Result = "leaving" // healthy, but says that it is leaving
	Refused Result = "refused" // nothing listens there
	Failed  Result = "failed"  // no answer in time, or not a Bayeux answer
)

const (
	// AskOurs and AskOthers are the bodies of a Connect check, for comets that gossip and for all others.
	AskOurs   = `[]`
	AskOthers = `[{"id":"1","channel":"/meta/connect","clientId":"` + sticky.CheckClientID + `","connectionType":"long-polling","advice":{"timeout":0}}]`

	askHandshake  = `[{"id":"1","channel":"/meta/handshake","version":"1.0","minimumVersion":"1.0","supportedConnectionTypes":["long-polling"],"advice":{"timeout":0,"interval":0}}]`
	askPoll       = `[{"id":"2","channel":"/meta/connect","clientId":%q,"connectionType":"long-polling","advice":{"timeout":0}}]`
	askDisconnect = `[{"id":"3","channel":"/meta/disconnect","clientId":%q}]`
)

// maxAnswer is how much of the answer to a check is read, in bytes.
const maxAnswer = 64 << 10

// Target is the comet that a check asks.
type Target struct {
	discovery.Endpoint
	Gossips bool // it is one of ours
}

// Settings say what a check asks for.
type Settings struct {
	By      Kind
	Path    string // of the Bayeux endpoint, where the target has none of its own
	Page    string // for HTTP
	Timeout time.Duration

	FindEndpoint bool // HTTP also asks whether there is anything at Path
}

// Facts are what a comet's answers reveal about it.
type Facts struct {
	Tag     sticky.Tag // the one in its clientIds
	API     string     // the value of [endpoint.APIHeader]
	Warning string     // the value of [endpoint.WarningHeader]

	NoPages    bool // see [endpoint.PagesHeader]
	NoEndpoint bool // see Settings.FindEndpoint
}

// Dial connects to addr. If certName is not empty, it uses TLS and expects that name in the certificate.
type Dial func(ctx context.Context, addr, certName string) (net.Conn, error)

// Ask asks a comet over HTTP whether it is well, on a new connection each time: that
// the comet accepts one is part of the question.
func Ask(ctx context.Context, to Target, s Settings, dial Dial) (Result, Facts, error) {
	ctx, cancel := awake.WithTimeout(ctx, s.Timeout)
	defer cancel()
	v := newVisit(ctx, to, s.Path, dial)
	defer v.client.CloseIdleConnections()
	var err error
	if s.By == HTTP {
		err = v.get(s.Page)
	}
	switch {
	case s.By == HTTP && (err == nil || !v.NoPages): // else the page is meant for the servers beside this comet
		if err == nil && to.Gossips && v.API == "" {
			_, _ = v.post(AskOurs) // only for the facts: the page may be the embedding program's
		}
		if err == nil && !to.Gossips && s.FindEndpoint {
			probe := *v // the other facts must not differ from check to check
			status, _, _ := probe.do(http.MethodPost, v.path, AskOthers)
			v.NoEndpoint = lacksEndpoint(status)
		}
	case s.By == Bayeux:
		err = v.converse()
	case to.Gossips:
		_, err = v.post(AskOurs)
	default:
		var replies []bayeux.Message
		if replies, err = v.post(AskOthers); err == nil && len(replies) == 0 {
			err = errNoReplies
		}
	}
	switch {
	case err == nil && v.leaving:
		return Leaving, v.Facts, nil
	case err == nil, errors.Is(err, errNeedsLogin):
		return OK, v.Facts, nil
	case errors.Is(err, syscall.ECONNREFUSED):
		return Refused, Facts{}, fmt.Errorf("check: %w", err)
	}
	return Failed, Facts{}, fmt.Errorf("check: %w", err)
}

// visit is one check: a connection, and what a client would remember.
type visit struct {
	ctx      context.Context
	client   *http.Client
	origin   string // scheme and host
	path     string // of the Bayeux endpoint
	cookies  []*http.Cookie
	location string // to which the last answer redirects
	leaving  bool   // an answer said that the comet leaves
	Facts
}

func newVisit(ctx context.Context, to Target, path string, dial Dial) *visit {
	v := &visit{ctx: ctx, origin: "http://" + to.Addr, path: cmp.Or(to.Path, path)}
	if to.Secure {
		v.origin = "https://" + to.Addr
	}
	open := func(ctx context.Context, _, addr string) (net.Conn, error) { return dial(ctx, addr, to.CertName()) }
	v.client = &http.Client{
		Transport: &http.Transport{
			DialContext:            open,
			DialTLSContext:         open,
			DisableCompression:     true,
			MaxResponseHeaderBytes: 16 << 10,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return v
}

// get asks for a path.
func (v *visit) get(path string) error {
	status, _, err := v.do(http.MethodGet, path, "")
	if err == nil && (status < 200 || status > 399) {
		err = fmt.Errorf("GET %s: HTTP status %d", path, status)
	}
	if needsLogin(status) {
		err = fmt.Errorf("%w; set --check-path to a page that needs no login", err)
	}
	return err
}

// post sends messages and reads the replies.
func (v *visit) post(messages string) ([]bayeux.Message, error) {
	status, body, err := v.do(http.MethodPost, v.path, messages)
	if err != nil {
		return nil, err
	}
	if status != http.StatusOK {
		return nil, v.statusError(status, body)
	}
	if !bytes.HasPrefix(bytes.TrimSpace(body), []byte("[")) {
		return nil, errNoReplies
	}
	replies, err := bayeux.Parse(body)
	if err != nil {
		return nil, errNoReplies
	}
	for i := range replies {
		v.leaving = v.leaving || replies[i].ExtField(bayeux.ExtElsewhere).Text() == bayeux.ElsewhereLeaving
		if tag := sticky.Tag(replies[i].ExtField(sticky.ExtTag).Text()); tag.Valid() {
			v.Tag = tag
		}
	}
	return replies, nil
}

func (v *visit) do(method, path, body string) (status int, answer []byte, err error) {
	req, err := http.NewRequestWithContext(v.ctx, method, v.origin+path, strings.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	if body != "" {
		req.Header.Set("Content-Type", "application/json;charset=UTF-8")
	}
	req.Header.Set("User-Agent", endpoint.CheckAgent)
	for _, cookie := range v.cookies {
		req.AddCookie(cookie)
	}
	resp, err := v.client.Do(req)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	v.API = resp.Header.Get(endpoint.APIHeader)
	v.location = resp.Header.Get("Location")
	v.Warning = readExplanation(resp.Header.Get(endpoint.WarningHeader))
	v.NoPages = resp.Header.Get(endpoint.PagesHeader) == endpoint.NoPages
	v.cookies = append(v.cookies, resp.Cookies()...)
	answer, err = io.ReadAll(io.LimitReader(resp.Body, maxAnswer))
	return resp.StatusCode, answer, err
}

// converse makes a session, lets it connect, and ends it.
func (v *visit) converse() error {
	r, err := v.say(askHandshake, bayeux.MetaHandshake)
	if err != nil || !r.Successful {
		return err
	}
	v.Tag, _ = sticky.ClientIDTag(r.ClientID)
	for _, step := range []struct{ message, channel string }{
		{askPoll, bayeux.MetaConnect}, {askDisconnect, bayeux.MetaDisconnect},
	} {
		done, err := v.say(fmt.Sprintf(step.message, r.ClientID), step.channel)
		if err == nil && !done.Successful {
			err = fmt.Errorf("%s refused for a new session: %s", step.channel, done.Error)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// say sends one message and finds the reply to it.
func (v *visit) say(message, channel string) (bayeux.Message, error) {
	replies, err := v.post(message)
	if err != nil {
		return bayeux.Message{}, fmt.Errorf("%s: %w", channel, err)
	}
	for _, r := range replies {
		if r.Channel == channel && r.HasSuccessful {
			return r, nil
		}
	}
	return bayeux.Message{}, fmt.Errorf("%s: no reply", channel)
}
