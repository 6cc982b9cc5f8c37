package crowd

import (
	"errors"
	"fmt"
	"net/http"
	"path"
	"strings"

	"github.com/halleycomet/halley/bayeux"
)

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

// IsDenial reports whether err is how servers turn away a client that is not logged in.
func IsDenial(err error) bool {
	if moved, ok := errors.AsType[RedirectError](err); ok {
		return moved.leadsToLogin()
	}
	if refused, ok := errors.AsType[*RefusedError](err); ok {
		request, ok := errors.AsType[*RequestError](err)
		return ok && request.Channel == bayeux.MetaHandshake && refused.Reconnect == bayeux.ReconnectNone
	}
	status := StatusOf(err)
	return status == http.StatusUnauthorized || status == http.StatusForbidden
}

// StatusOf returns the HTTP status with which a request or an upgrade has failed, or 0.
func StatusOf(err error) int {
	if upgrade, ok := errors.AsType[UpgradeError](err); ok {
		return upgrade.Code
	}
	if status, ok := errors.AsType[StatusError](err); ok {
		return int(status)
	}
	return 0
}
