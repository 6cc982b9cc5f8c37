package main

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"strings"
	"time"
)

const (
	// keyLifetime is how long a line may be repeated with its idempotency key. The store remembers a key for twice as long.
	keyLifetime = time.Minute
	// maxPlainChannels is how many channels are remembered as not durable.
	maxPlainChannels = 10_000
)

// passingAPIErrors are the errors of a publish that was not accepted for a reason that may pass.
var passingAPIErrors = []string{"elsewhere", "no_comet", "not_kept", "store_away"}

// lineCaller publishes lines through the HTTP API. On durable channels, an idempotency key makes any failure repeatable.
// Comets refuse a key on other channels, which is how the caller learns of those.
type lineCaller struct {
	api     *apiCaller
	user    *string
	isPlain map[string]bool

	// These belong to the latest line.
	number int
	key    string
	began  time.Time
}

func (c *lineCaller) attempt(ctx context.Context, l line) (outcome, error) {
	if l.number != c.number {
		c.number = l.number
		c.key = rand.Text()
		c.began = time.Now()
	}
	if c.user != nil || c.isPlain[l.channel] {
		c.key = ""
	}
	if c.key != "" && time.Since(c.began) > keyLifetime {
		return inDoubt, timeoutError(keyLifetime, nil)
	}
	err := c.api.publish(ctx, c.user, l.channel, l.data, c.key)
	result := inDoubt
	switch response, isResponse := errors.AsType[*apiError](err); {
	case err == nil:
		result = confirmed
	case !isResponse:
	case response.code == "not_durable" && c.key != "":
		c.notePlain(l.channel)
		return c.attempt(ctx, l)
	case slices.Contains(passingAPIErrors, response.code):
		result = repeatable
	default:
		result = outcomeOfStatus(response.status)
	}
	if result == inDoubt && c.key != "" {
		result = repeatable
	}
	return result, err
}

func (c *lineCaller) notePlain(channel string) {
	if c.isPlain == nil || len(c.isPlain) >= maxPlainChannels {
		c.isPlain = map[string]bool{}
	}
	c.isPlain[strings.Clone(channel)] = true
}
