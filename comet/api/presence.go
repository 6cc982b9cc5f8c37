package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet/presence"
)

type presencePage struct {
	Users []string `json:"users"`
	Count int      `json:"count"`
	More  bool     `json:"more"`
}

func (a *API) servePresence(r *request) (*presencePage, *failure) {
	query, f := parseQuery(r.query, "channel", "after", "limit")
	if f != nil {
		return nil, f
	}
	channel := query.Get("channel")
	if !bayeux.ValidChannel(channel) {
		return nil, invalidChannel(channel)
	}
	limit, err := strconv.Atoi(cmp.Or(query.Get("limit"), strconv.Itoa(maxPage)))
	if err != nil || limit < 1 || limit > maxPage {
		return nil, badRequest("limit is not a number from 1 to %d", maxPage)
	}
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	users, err := a.presence.Users(ctx, channel)
	switch {
	case errors.Is(err, presence.ErrChannel):
		return nil, newFailure(http.StatusBadRequest, "no_presence", "%q is a pattern, or not among the presence-channels", channel)
	case err != nil:
		return nil, outOfService()
	}
	first, found := slices.BinarySearch(users, query.Get("after"))
	if found {
		first++
	}
	end := min(first+limit, len(users))
	return &presencePage{Users: users[first:end], Count: len(users), More: end < len(users)}, nil
}
