package api

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"go.uber.org/zap"
)

// request is what the API reads of a request, from either HTTP server.
type request struct {
	method        string
	path, query   string // as sent, with their escapes
	authorization string
	keys          []string // the Idempotency-Key headers
	fromBrowser   bool
	remote        fmt.Stringer
	body          func(limit int) ([]byte, *failure) // called only for an authorized request
}

// failure is an error as the caller gets it.
type failure struct {
	status int
	allow  string // the methods, for a 405

	Code    string `json:"error"`
	Message string `json:"message"`
	// For a list of messages: the one that has failed, and the results of those that were published before it.
	Index   *int     `json:"index,omitempty"`
	Results []result `json:"results,omitzero"`
	// For a history with a hole: the position after which it goes on.
	Next uint64 `json:"next,omitempty"`
}

func newFailure(status int, code, format string, args ...any) *failure {
	return &failure{status: status, Code: code, Message: fmt.Sprintf(format, args...)}
}

func badRequest(format string, args ...any) *failure {
	return newFailure(http.StatusBadRequest, "bad_request", format, args...)
}

func tooLarge(limit int) *failure {
	return newFailure(http.StatusRequestEntityTooLarge, "too_large", "the body is larger than max-message-size, %d bytes", limit)
}

func internalError(err error) *failure {
	return newFailure(http.StatusInternalServerError, "internal_error", "%v", err)
}

const codeElsewhere = "elsewhere"

func outOfService() *failure {
	return newFailure(http.StatusServiceUnavailable, codeElsewhere, "this comet is starting, leaving or cut off, and has done nothing; ask another")
}

// routeRequest returns the body of a successful answer, or the failure.
func (a *API) routeRequest(r *request) ([]byte, *failure) {
	switch {
	case r.fromBrowser:
		return nil, newFailure(http.StatusForbidden, "browser", "the API is for backends: a web page must not have its token")
	case !a.hasValidToken(r.authorization):
		a.tokenWarnings.Log(a.log, zap.WarnLevel, "an API request has no valid token", zap.Stringer("remote", r.remote))
		return nil, newFailure(http.StatusUnauthorized, "unauthorized", "send the comets' HALLEY_API_TOKEN as Authorization: Bearer")
	case !a.admitRequest():
		return nil, outOfService()
	}
	defer a.serving.Done()
	path, _ := strings.CutPrefix(r.path, Prefix)
	name, isUser := strings.CutPrefix(path, "users/")
	owner, isSubscriptions := strings.CutSuffix(name, "/subscriptions")
	isSubscriptions = isSubscriptions && isUser && !strings.Contains(owner, "/")
	var allow string
	switch {
	case path == "publish" && r.method == http.MethodPost:
		return a.servePublish(r)
	case path == "publish":
		allow = "POST"
	case path == "history" && r.method == http.MethodGet:
		return encodeAnswer(a.serveHistory(r))
	case path == "presence" && r.method == http.MethodGet:
		return encodeAnswer(a.servePresence(r))
	case path == "history", path == "presence":
		allow = "GET"
	case isSubscriptions && r.method == http.MethodDelete:
		return encodeAnswer(a.serveRemoval(r, owner))
	case isSubscriptions:
		allow = "DELETE"
	case !isUser || strings.Contains(name, "/"):
		return nil, newFailure(http.StatusNotFound, "not_found", "there are %[1]spublish, %[1]shistory, %[1]spresence, %[1]susers/NAME and %[1]susers/NAME/subscriptions, with %%2F for a slash in NAME", Prefix)
	case r.method == http.MethodGet, r.method == http.MethodDelete:
		return encodeAnswer(a.serveUser(r, name))
	default:
		allow = "GET, DELETE"
	}
	f := newFailure(http.StatusMethodNotAllowed, "method_not_allowed", "use %s", allow)
	f.allow = allow
	return nil, f
}

func encodeAnswer(answer any, f *failure) ([]byte, *failure) {
	if f != nil {
		return nil, f
	}
	body, err := json.Marshal(answer)
	if err != nil {
		return nil, internalError(err)
	}
	return append(body, '\n'), nil
}

// parseQuery reads a query. Unknown and repeated parameters are mistakes, and would change the meaning if ignored.
func parseQuery(query string, known ...string) (url.Values, *failure) {
	values, err := url.ParseQuery(query)
	if err != nil {
		return nil, badRequest("the query is malformed")
	}
	for name, all := range values {
		if !slices.Contains(known, name) || len(all) > 1 {
			return nil, badRequest("the parameter %.64q is unknown or repeated", name)
		}
	}
	return values, nil
}
