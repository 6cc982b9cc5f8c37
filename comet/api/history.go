package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/resume"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/store"
)

const maxPage = 1000

type historyPage struct {
	Messages []keptMessage `json:"messages"`
	Next     uint64        `json:"next"`
	More     bool          `json:"more"`
	// Before and Gap are only for pages that are read backwards.
	Before uint64        `json:"before,omitempty"`
	Gap    resume.Reason `json:"gap,omitempty"`
}

type keptMessage struct {
	Position uint64         `json:"position"`
	Time     time.Time      `json:"time"`
	Channel  string         `json:"channel"`
	Data     bayeux.RawJSON `json:"data"`
	User     string         `json:"user,omitempty"`
}

func (a *API) serveHistory(r *request) (*historyPage, *failure) {
	query, f := parseQuery(r.query, "channel", "after", "limit", "last", "before")
	if f != nil {
		return nil, f
	}
	channel := query.Get("channel")
	if !bayeux.ValidChannel(channel) {
		return nil, invalidChannel(channel)
	}
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	if query.Has("last") || query.Has("before") {
		return a.readBackwards(ctx, channel, query)
	}
	return a.readForwards(ctx, channel, query)
}

func (a *API) readBackwards(ctx context.Context, channel string, query url.Values) (*historyPage, *failure) {
	if query.Has("after") || query.Has("limit") {
		return nil, badRequest("last and before read backwards, and do not go with after or limit")
	}
	before, err := strconv.ParseUint(query.Get("before"), 10, 53)
	if query.Has("before") && (err != nil || before == 0) {
		return nil, badRequest("before is not a position")
	}
	last, err := strconv.Atoi(cmp.Or(query.Get("last"), "100"))
	if err != nil || last < 1 || last > maxPage {
		return nil, badRequest("last is not a number from 1 to %d", maxPage)
	}
	h, err := a.server.HistoryBefore(ctx, channel, before, last)
	switch {
	case errors.Is(err, comet.ErrNotDurable):
		return nil, newFailure(http.StatusBadRequest, "not_durable", "%q is not durable", channel)
	case err != nil:
		return nil, storeAway()
	}
	return &historyPage{Messages: keptMessages(h.Records), Next: h.Through, More: h.Before > 0, Before: h.Before, Gap: h.Gap}, nil
}

func (a *API) readForwards(ctx context.Context, channel string, query url.Values) (*historyPage, *failure) {
	after, err := strconv.ParseUint(cmp.Or(query.Get("after"), "0"), 10, 53)
	if err != nil {
		return nil, badRequest("after is not a position")
	}
	limit, err := strconv.Atoi(cmp.Or(query.Get("limit"), "100"))
	if err != nil || limit < 1 || limit > maxPage {
		return nil, badRequest("limit is not a number from 1 to %d", maxPage)
	}
	h, err := a.server.History(ctx, channel, after, limit)
	switch {
	case err != nil:
		return nil, storeAway()
	case h.Gap == resume.NotDurable:
		return nil, newFailure(http.StatusBadRequest, "not_durable", "%q is not durable, or was not at that position", channel)
	case h.Gap == resume.Expired && h.Through > 0:
		lost := newFailure(http.StatusGone, "expired", "the store has lost messages after %d; it goes on after %d", after, h.Through)
		lost.Next = h.Through
		return nil, lost
	case h.Gap == resume.Expired:
		return nil, newFailure(http.StatusGone, "expired", "messages after %d are no longer stored; leave out after to get the stored messages", after)
	case h.Gap != "":
		return nil, newFailure(http.StatusBadRequest, "unknown_position", "the store has not issued the position %d", after)
	}
	return &historyPage{Messages: keptMessages(h.Records), Next: h.Through, More: h.More}, nil
}

func storeAway() *failure {
	return newFailure(http.StatusServiceUnavailable, "store_away", "the store does not respond")
}

func keptMessages(records []store.Record) []keptMessage {
	messages := make([]keptMessage, len(records))
	for i, r := range records {
		messages[i] = keptMessage{r.Position, r.Time.UTC(), r.Channel, bayeux.RawJSON(r.Message).Field("data"), r.User}
	}
	return messages
}
