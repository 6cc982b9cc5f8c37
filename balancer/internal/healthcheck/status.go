package healthcheck

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/halleycomet/halley/internal/web/endpoint"
)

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
