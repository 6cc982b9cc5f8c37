//go:build e2e

package released

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

const durableChannels = "/durable/**"

// storeFlags are the flags of a comet with durable channels. The retention is a hundred years, so that the messages
// in the fixtures do not expire.
func storeFlags(flag, store string) []string {
	return []string{flag, store, "--durable-channels", durableChannels, "--store-max-age", "876000h"}
}

// storedMessage is a message of a durable channel, as the HTTP API returns it.
type storedMessage struct {
	Channel  string      `json:"channel"`
	Data     string      `json:"data"`
	Position json.Number `json:"position,omitempty"`
}

// publish stores a few messages through the HTTP API, and returns them with their positions. The same key gives the same
// request. The channels include characters that the store has to escape.
func (s *server) publish(t *testing.T, key string) []storedMessage {
	t.Helper()
	var messages []storedMessage
	for i, channel := range []string{"/durable/orders", "/durable/v1.2/ann@example", "/durable/orders"} {
		messages = append(messages, storedMessage{Channel: channel, Data: fmt.Sprintf("%s, number %d ☄", key, i)})
	}
	body, err := json.Marshal(messages)
	must(t, err)
	r := s.apiRequest(http.MethodPost, "publish", string(body))
	r.idempotencyKey = key
	var response []byte
	proc.Until(t, proc.Patience, s.Name+" stores a publish", func() (err error) {
		response, err = r.send(t)
		return err
	})
	var confirmed struct{ Results []storedMessage }
	must(t, json.Unmarshal(response, &confirmed))
	if len(confirmed.Results) != len(messages) {
		t.Fatalf("%s: got %s, want %d results", s.Name, response, len(messages))
	}
	for i, result := range confirmed.Results {
		messages[i].Position = result.Position
	}
	return messages
}

// awaitHistory waits until the comet's history after a position is exactly want. Without a position, it reads all of it.
func (s *server) awaitHistory(t *testing.T, after json.Number, want []storedMessage) {
	t.Helper()
	r := s.apiRequest(http.MethodGet, "history?channel="+durableChannels, "")
	if after != "" {
		r.path += "&after=" + after.String()
	}
	proc.Until(t, proc.Patience, s.Name+" returns the stored messages", func() error {
		response, err := r.send(t)
		if err != nil {
			return err
		}
		var got struct{ Messages []storedMessage }
		must(t, json.Unmarshal(response, &got))
		if !slices.Equal(got.Messages, want) {
			return fmt.Errorf("%s\ngot  %v\nwant %v", r.path, got.Messages, want)
		}
		return nil
	})
}
