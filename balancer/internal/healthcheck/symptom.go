package healthcheck

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"syscall"

	"github.com/halleycomet/halley/internal/web/endpoint"
)

// Symptom is the way in which a check has failed.
type Symptom uint8

const (
	// NoSymptom: the check has passed.
	NoSymptom Symptom = iota
	// NoResponse: the connection or the response did not come in time.
	NoResponse
	// Closed: the connection was closed without a response. A dead server behind a TCP proxy looks like this.
	Closed
	// NotListening: the connection was refused.
	NotListening
	// Redirect: the Bayeux endpoint redirects, as it does behind some login filters.
	Redirect
	// Unavailable: the Bayeux endpoint has status 503. That is how a comet says that it is cut off from its cluster.
	Unavailable
	// ServerError: any other status from 500 up.
	ServerError
	// WrongResponse: another status, or a body that is not what the check expects.
	WrongResponse
	// Untrusted: the server's certificate fails verification.
	Untrusted
)

// LacksResponse reports whether the check was neither refused nor answered.
func (s Symptom) LacksResponse() bool { return s == NoResponse || s == Closed }

// IsErrorResponse reports whether the check got a response that is neither the expected one nor a redirect.
func (s Symptom) IsErrorResponse() bool { return s.isResponse() && !s.ShowsApplication() }

// ShowsApplication reports whether an endpoint with this symptom has a running application behind it.
func (s Symptom) ShowsApplication() bool { return s == NoSymptom || s == Redirect }

// ResponseError is the error of a check that got a response.
type ResponseError struct {
	Symptom Symptom
	Status  int
	Err     error
}

func (e *ResponseError) Error() string { return e.Err.Error() }
func (e *ResponseError) Unwrap() error { return e.Err }

// withSymptom adds the symptom of the latest response, if there was one, to the error of a check.
func (c *checker) withSymptom(err error) error {
	switch {
	case c.status == 0:
		return err
	case c.status/100 == 3:
		return &ResponseError{Redirect, c.status, err}
	case c.status == http.StatusServiceUnavailable && c.askedEndpoint:
		return &ResponseError{Unavailable, c.status, err}
	case c.status >= http.StatusInternalServerError:
		return &ResponseError{ServerError, c.status, err}
	}
	return &ResponseError{WrongResponse, c.status, err}
}

// MayRefuseHost reports whether a check has failed with a status that servers give to a Host that is not their own.
func MayRefuseHost(err error) bool {
	response, hasResponse := errors.AsType[*ResponseError](err)
	return hasResponse && slices.Contains([]int{http.StatusBadRequest, http.StatusForbidden, http.StatusMisdirectedRequest}, response.Status)
}

// GotResponse reports whether a check with this result and error, or its probe, has had an HTTP response.
func GotResponse(r Result, err error) bool {
	if page, ok := errors.AsType[*PageError](err); ok && page.Endpoint.isResponse() {
		return true
	}
	return r != Skipped && symptomOf(r, err).isResponse()
}

func (s Symptom) isResponse() bool { return !s.LacksResponse() && s != NotListening && s != Untrusted }

func symptomOf(r Result, err error) Symptom {
	response, hasResponse := errors.AsType[*ResponseError](err)
	_, isUntrusted := errors.AsType[*tls.CertificateVerificationError](err)
	switch {
	case r == Refused:
		return NotListening
	case r != Failed:
		return NoSymptom
	case hasResponse:
		return response.Symptom
	case isUntrusted:
		return Untrusted
	case errors.Is(err, io.EOF), errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		return Closed
	}
	return NoResponse
}

// maxExplanation is the longest explanation that is taken from an answer, in bytes.
const maxExplanation = 1024

// The cures for answers that come from something other than a Bayeux endpoint.
const (
	pathHint   = "set --path to the Bayeux endpoint, with the application's context path"
	filterHint = "if a login filter responds, use --check http with a --check-path that needs no login; otherwise " + pathHint
)

var (
	errNoReplies = errors.New("the response is not an array of messages; " + filterHint)
	// errNeedsLogin ends a check with success: like a denied handshake, it shows that the application runs.
	errNeedsLogin = errors.New("the endpoint needs a login")
)

func needsLogin(status int) bool {
	return status == http.StatusUnauthorized || status == http.StatusForbidden
}

// lacksEndpoint reports whether a status says that nothing takes a POST at a path.
func lacksEndpoint(status int) bool {
	return status == http.StatusNotFound || status == http.StatusMethodNotAllowed
}

// statusError is the error for an answer with the wrong status. A comet that is cut off from its cloud
// explains its 503 in one line, which the operator should see.
func (c *checker) statusError(status int, body []byte) error {
	switch {
	case needsLogin(status):
		return errNeedsLogin
	case lacksEndpoint(status):
		return fmt.Errorf("HTTP status %d at %s; unless the application is starting or stopping, %s", status, c.path, pathHint)
	case status/100 == 3:
		to := c.location[:strings.IndexAny(c.location+"?", ";?")] // what follows may be a session's id
		return fmt.Errorf("HTTP status %d at %s, to %+.200q; %s", status, c.path, to, filterHint)
	}
	line := readExplanation(string(body))
	if status != http.StatusServiceUnavailable || line == "" {
		return fmt.Errorf("HTTP status %d", status)
	}
	return fmt.Errorf("HTTP status %d: %s", status, line)
}

// readExplanation returns what a comet says to its operator. Since that goes to terminals, it is taken only if it is a
// short line of printable ASCII, and no markup.
func readExplanation(text string) string {
	line := strings.TrimSpace(text)
	if len(line) > maxExplanation || strings.ContainsFunc(line, func(r rune) bool { return r < ' ' || r > '~' || r == '<' }) {
		return ""
	}
	return line
}

// SaysStarting reports whether a check has failed because a comet is not ready yet.
func SaysStarting(err error) bool {
	return err != nil && strings.HasSuffix(err.Error(), endpoint.Starting)
}
