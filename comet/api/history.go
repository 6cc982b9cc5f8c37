package api

import (
	"cmp"
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/resume"
)

const maxPage = 1000

type historyPage struct {
	Messages []keptMessage `json:"messages"`
	Next     uint64        `json:"next"`
	More     bool          `json:"more"`
}

type keptMessage struct {
	Position uint64         `json:"position"`
	Time     time.Time      `json:"time"`
	Channel  string         `json:"channel"`
	Data     bayeux.RawJSON `json:"data"`
}

func (a *API) serveHistory(r *request) (*historyPage, *failure) {
	query, f := parseQuery(r.query, "channel", "after", "limit")
	if f != nil {
		return nil, f
	}
	channel := query.Get("channel")
	if !bayeux.ValidChannel(channel) {
		return nil, invalidChannel(channel)
	}
	after, err := strconv.ParseUint(cmp.Or(query.Get("after"), "0"), 10, 53)
	if err != nil {
		return nil, badRequest("after is not a position")
	}
	limit, err := strconv.Atoi(cmp.Or(query.Get("limit"), "100"))
	if err != nil || limit < 1 || limit > maxPage {
		return nil, badRequest("limit is not a number from 1 to %d", maxPage)
	}
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	h, err := a.server.History(ctx, channel, after, limit)
	switch {
	case err != nil:
		return nil, newFailure(http.StatusServiceUnavailable, "store_away", "the store does not answer")
	case h.Gap == resume.NotDurable:
		return nil, newFailure(http.StatusBadRequest, "not_durable", "%q is not durable, or was not at that position", channel)
	case h.Gap == resume.Expired && h.Through > 0:
		lost := newFailure(http.StatusGone, "expired", "the store has lost messages after %d; it goes on after %d", after, h.Through)
		lost.Next = h.Through
		return nil, lost
	case h.Gap == resume.Expired:
		return nil, newFailure(http.StatusGone, "expired", "messages after %d are no longer kept; leave out after to get what is", after)
	case h.Gap != "":
		return nil, newFailure(http.StatusBadRequest, "unknown_position", "the store has not issued the position %d", after)
	}
	page := &historyPage{Messages: []keptMessage{}, Next: h.Through, More: h.More}
	for _, r := range h.Records {
		page.Messages = append(page.Messages, keptMessage{r.Position, r.Time.UTC(), r.Channel, bayeux.RawJSON(r.Message).Field("data")})
	}
	return page, nil
}
