package api

import (
	"bytes"
	"context"
	"net/http"
	"net/url"
	"unicode/utf8"

	"github.com/halleycomet/halley/cluster/oort/seti"
)

func (a *API) checkUser(name string) *failure {
	switch {
	case name == "" || len(name) > seti.MaxUser || !utf8.ValidString(name):
		return badRequest("%v", seti.ErrUser)
	case a.users == nil:
		return newFailure(http.StatusNotImplemented, "no_users", "this comet does not know users")
	}
	return nil
}

// serveUser looks a user up or, for DELETE, ends the user's sessions. Seti limits the wait for other comets.
func (a *API) serveUser(r *request, segment string) (report seti.Report, f *failure) {
	var known []string
	if r.method == http.MethodDelete {
		known = []string{"reconnect"}
	}
	query, f := parseQuery(r.query, known...)
	if f != nil {
		return report, f
	}
	if r.method == http.MethodDelete && hasContent(r) {
		return report, badRequest("a DELETE takes no body, and nothing was done; for a logout, put ?reconnect=true into the URL")
	}
	reconnect := query.Get("reconnect")
	if query.Has("reconnect") && reconnect != "true" && reconnect != "false" {
		return report, badRequest("reconnect is neither true nor false")
	}
	name, err := url.PathUnescape(segment)
	if err != nil {
		return report, badRequest("the user's name has a malformed escape")
	}
	if f := a.checkUser(name); f != nil {
		return report, f
	}
	if r.method == http.MethodDelete {
		report, err = a.users.Disconnect(context.Background(), name, reconnect == "true")
	} else {
		report, err = a.users.Lookup(context.Background(), name)
	}
	if err != nil {
		return report, internalError(err)
	}
	return report, nil
}

// hasContent reports whether a request has a body that says anything. Some HTTP libraries send {} or null for none.
func hasContent(r *request) bool {
	body, f := r.body(1 << 10)
	switch string(bytes.Join(bytes.Fields(body), nil)) {
	case "", "{}", "[]", "null":
		return f != nil
	}
	return true
}
