package main

import (
	"math"
	"net/url"

	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/program/admin"
)

// queries show sessions, channels and the store on the admin listener.
func queries(server *comet.Server) map[string]func(url.Values) (any, error) {
	return map[string]func(url.Values) (any, error){
		"/sessions": query(server.InspectSessions),
		"/channels": query(server.InspectChannels),
		"/store":    func(parameters url.Values) (any, error) { return server.InspectStore(), admin.CheckParams(parameters) },
	}
}

func query[T any](inspect func(comet.Query) comet.Page[T]) func(url.Values) (any, error) {
	return func(parameters url.Values) (any, error) {
		q, err := readQuery(parameters)
		if err != nil {
			return nil, err
		}
		return inspect(q), nil
	}
}

func readQuery(parameters url.Values) (q comet.Query, err error) {
	if err = admin.CheckParams(parameters, "prefix", "offset", "limit"); err != nil {
		return q, err
	}
	q.Prefix = parameters.Get("prefix")
	if q.Offset, err = admin.IntParam(parameters, "offset", math.MaxInt32); err != nil {
		return q, err
	}
	q.Limit, err = admin.IntParam(parameters, "limit", comet.MaxPage)
	return q, err
}
