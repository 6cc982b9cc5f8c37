package api

import (
	"bytes"
	"context"
	"net/http"
	"net/url"
	"unicode/utf8"

	"github.com/halleycomet/halley/bayeux"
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

// parseUser reads a user's name from a segment of a path.
func (a *API) parseUser(segment string) (string, *failure) {
	name, err := url.PathUnescape(segment)
	if err != nil {
		return "", badRequest("the user's name has a malformed escape")
	}
	return name, a.checkUser(name)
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
	name, f := a.parseUser(segment)
	if f != nil {
		return report, f
	}
	var err error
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

// serveRemoval removes a user from a channel.
func (a *API) serveRemoval(r *request, segment string) (report seti.Report, f *failure) {
	query, f := parseQuery(r.query, "channel")
	if f != nil {
		return report, f
	}
	channel := query.Get("channel")
	switch {
	case hasContent(r) || !query.Has("channel"):
		return report, badRequest("nothing was done; send no body, and put the channel into the URL, as in ?channel=/rooms/1")
	case !bayeux.ValidChannel(channel):
		return report, invalidChannel(channel)
	case a.server.Derived(bayeux.CleanChannel(channel)):
		return report, newFailure(http.StatusBadRequest, "bad_channel", "%q tells about another channel; name that one", channel)
	}
	name, f := a.parseUser(segment)
	if f != nil {
		return report, f
	}
	report, err := a.users.RemoveFrom(context.Background(), name, channel)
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
