package client

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"strings"
	"unicode"

	"github.com/halleycomet/halley/bayeux"
)

var (
	// ErrNoSession: there is no session. Run has not begun or has ended, the client is about to
	// handshake, or its connection is down. Nothing was sent.
	ErrNoSession = errors.New("no session")
	// ErrBusy: [Config.MaxInFlight] batches are waiting for their replies. Nothing was sent.
	ErrBusy = errors.New("too many requests in flight")
	// ErrTimeout: the reply did not arrive in time. It is unknown whether the server has processed the
	// request.
	ErrTimeout = errors.New("no reply in time")
	// ErrOverflow: OnMessage was too slow. The queue of received messages stayed full, and the
	// connection was closed.
	ErrOverflow = errors.New("received messages are not consumed")
	// ErrTooLarge: a frame or an answer is larger than [Config.MaxMessageSize].
	ErrTooLarge = errors.New("response is too large")
	// ErrProtocol: the server sent something that is not Bayeux.
	ErrProtocol = errors.New("not a Bayeux response")
	// ErrServerDisconnect: the server has ended the session with a /meta/disconnect. Run returns this
	// error, since CometD's clients stop then, too.
	ErrServerDisconnect = errors.New("disconnected by the server")
	// ErrAdvisedNone: the server has advised the client not to reconnect. Run returns this error.
	ErrAdvisedNone = errors.New("server advised not to reconnect")
	// ErrNoTransport: the server supports none of [Config.Transports]. Run returns this error.
	ErrNoTransport = errors.New("no common transport")
	// ErrSubscribeLost: with [Config.Durable], the client has ended a session that may lack a subscription, because
	// the server has neither accepted nor refused it. OnDisconnect gets this error, and OnHandshake follows.
	ErrSubscribeLost = errors.New("a subscribe may have been lost")
	// ErrSubscribed: a position was given for a subscription that the session has already, and that the server would
	// leave where it is. Nothing was sent.
	ErrSubscribed = errors.New("unsubscribe before subscribing at another position")
	// ErrClosed: the connection was closed by this client.
	ErrClosed = errors.New("connection closed")
)

// ReplyError is an unsuccessful reply.
type ReplyError struct {
	// Channel is the channel of the request.
	Channel string
	// Text is the error as the server wrote it, as in "402::session_unknown".
	Text string
}

func (e *ReplyError) Error() string {
	if e.Text == "" {
		return e.Channel + " refused"
	}
	return e.Channel + " refused: " + e.Text
}

// Is makes errors.Is match the result of [Refused].
func (e *ReplyError) Is(target error) bool {
	t, ok := target.(*ReplyError)
	return ok && (t.Channel == "" || t.Channel == e.Channel) && t.Text == e.Text
}

// Refused returns a target for errors.Is that matches replies with this error, on any channel.
func Refused(e bayeux.Error) error { return &ReplyError{Text: string(e)} }

// StatusError is an HTTP response with an unexpected status: other than 200, or other than 101 for
// an upgrade.
type StatusError struct {
	Status int
	// Location is the target of a redirect, which is not followed. It is empty for other answers.
	Location string
	// Text is the first line of an answer in plain text, which usually says why.
	Text string
}

// maxReason is how much of such an answer is read.
const maxReason = 300

func (e *StatusError) Error() string {
	if e.Location != "" {
		return fmt.Sprintf("HTTP status %d, a redirect to %s", e.Status, e.Location)
	}
	if e.Text != "" {
		return fmt.Sprintf("HTTP status %d: %s", e.Status, e.Text)
	}
	return fmt.Sprintf("HTTP status %d", e.Status)
}

func statusError(resp *http.Response) *StatusError {
	e := &StatusError{Status: resp.StatusCode}
	if to, err := resp.Location(); err == nil && e.Status/100 == 3 {
		e.Location = to.String()
	}
	if kind, _, _ := mime.ParseMediaType(resp.Header.Get("Content-Type")); kind == "text/plain" && resp.Body != nil {
		text, _ := io.ReadAll(io.LimitReader(resp.Body, maxReason)) // a partial read is fine
		line, _, _ := strings.Cut(strings.TrimSpace(string(text)), "\n")
		e.Text = strings.Map(func(r rune) rune {
			if !unicode.IsPrint(r) {
				return -1
			}
			return r
		}, line)
	}
	return e
}

// IsCertificateError reports whether a connection failed because the server's certificate is not
// trusted, has expired or is for another name. Retrying does not help until somebody corrects that.
func IsCertificateError(err error) bool {
	var untrusted *tls.CertificateVerificationError
	return errors.As(err, &untrusted)
}

// CloseError means that the server has closed the WebSocket. Code is the close code of RFC 6455,
// 7.4, or 1006 if the connection ended without a close frame.
type CloseError struct {
	Code   int
	Reason string
}

func (e *CloseError) Error() string {
	s := fmt.Sprintf("WebSocket closed by the server: %d", e.Code)
	if e.Reason != "" {
		s += " " + e.Reason
	}
	return s
}

// Later reports whether the code asks the client to wait: 1013 (try again later), 1008 (policy) or 1011 (server error).
// The client then waits at least [LaterDelay]. After all other codes, it reconnects as after any failure. These include
// 1001 and 1012 from a server that shuts down, 1000 after an idle timeout, and 1006.
func (e *CloseError) Later() bool {
	return e.Code == 1013 || e.Code == 1008 || e.Code == 1011
}
