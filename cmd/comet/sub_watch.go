package main

import (
	"cmp"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/bayeux/resume"
	"github.com/halleycomet/halley/internal/web/endpoint"
)

// This file has what `comet sub --api` adds to a subscription.

// watchExt asks for a read-only session, and for the senders of messages. The token is only in the header Authorization.
const watchExt = `{"` + endpoint.ExtWatch + `":true,"` + bayeux.ExtSession + `":{}}`

var (
	errWatchUnsupported = errors.New("--api: this server is not a comet; give the URL of one")
	errWatchDenied      = errors.New("--api: the server does not accept the API token; HALLEY_API_TOKEN must be the same as on the comets")
)

// useAPIToken makes the tool send the API token instead of a user's token.
func (f *clientFlags) useAPIToken(tokens string) error {
	first, _, _ := strings.Cut(tokens, ",")
	f.token = strings.TrimSpace(first)
	if f.token == "" {
		return errors.New("--api: set HALLEY_API_TOKEN as on the comets")
	}
	return nil
}

// acceptsWatch reports whether a handshake's reply confirms the watch. Other servers ignore the request, and would show
// only what an anonymous client may see.
func acceptsWatch(handshake client.Reply) bool {
	return handshake.ExtField(endpoint.ExtWatch) == "true"
}

// watchPrefix returns the time and the sender with which a line begins. The time is when a durable message was stored, or
// when any other arrived. The sender is quoted, so that no name can pass for a missing one or for a channel.
func watchPrefix(m *bayeux.Message, arrived time.Time) string {
	var stored time.Time
	if m.ExtField(resume.Ext) != "" { // only then has the comet written the field, and not the publisher
		stored, _ = time.Parse(time.RFC3339Nano, m.ExtField(endpoint.ExtStoredTime).Text())
	}
	sender := "-"
	if user := m.ExtField(bayeux.ExtUser).Text(); user != "" {
		sender = strconv.Quote(user)
	}
	return cmp.Or(stored, arrived).UTC().Format("2006-01-02T15:04:05.000Z") + " " + sender + " "
}
