package main

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/program/escape"
	"github.com/halleycomet/halley/internal/sleep"
)

// This file has `comet pub URL`, which publishes the lines of its input one at a time.

// line is a message from the input.
type line struct {
	number  int
	channel string
	data    bayeux.RawJSON
	err     error // This ends the input.
}

// outcome is the result of one attempt to publish a line.
type outcome int

const (
	confirmed  outcome = iota
	repeatable         // It has failed, and another attempt cannot make a duplicate.
	inDoubt            // It may have been published.
	refused            // It was not published, and waiting will not change that.
)

// repeatPause is the pause between two attempts.
const repeatPause = 50 * time.Millisecond

// linePublisher publishes lines in order.
type linePublisher struct {
	attempt  func(context.Context, line) (outcome, error)
	timeout  time.Duration
	warnings io.Writer

	failingSince time.Time // This is zero unless the last attempt was repeatable.
	gaveUpAt     time.Time
}

// publishAll goes on after a line that stays unconfirmed. It stops if all attempts at the first one fail, as with a wrong URL.
func (p *linePublisher) publishAll(ctx context.Context, input io.Reader) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	lines := make(chan line)
	go readLines(ctx, input, lines) // Nothing can interrupt its read, so it may last until the process ends.
	var sent, unconfirmed int
	for {
		var l line
		select {
		case l = <-lines:
		case <-ctx.Done():
			return fmt.Errorf("interrupted after %d lines", sent)
		}
		switch isEnd := errors.Is(l.err, io.EOF); {
		case isEnd && unconfirmed > 0:
			return cli.WithStatus(crowd.ExitUnconfirmed, fmt.Errorf("%d of %d lines stayed unconfirmed", unconfirmed, sent))
		case isEnd:
			return nil
		case l.err != nil:
			return fmt.Errorf("stopped at line %d: %w", l.number, l.err)
		}
		switch result, err := p.publish(ctx, l); {
		case result == confirmed:
		case ctx.Err() != nil:
			return fmt.Errorf("interrupted at line %d, which is unconfirmed", l.number)
		case result == repeatable && sent == 0:
			return fmt.Errorf("stopped at line %d, which is unconfirmed: %w", l.number, err)
		case result == refused:
			return fmt.Errorf("stopped at line %d: %w", l.number, err)
		default:
			unconfirmed++
			fmt.Fprintf(p.warnings, "comet: line %d is unconfirmed: %s\n", l.number, escape.Text(err.Error()))
		}
		sent++
	}
}

// publish repeats a line for as long as that is safe. The timeout is for a whole outage, after which each line gets one attempt.
// Otherwise a dead service would hold up each of thousands of lines.
func (p *linePublisher) publish(ctx context.Context, l line) (outcome, error) {
	if mayHaveRecovered := time.Since(p.gaveUpAt) > p.timeout; mayHaveRecovered {
		p.failingSince = time.Time{}
	}
	for {
		result, err := p.attemptOnce(ctx, l)
		if result != repeatable {
			p.failingSince = time.Time{}
			return result, err
		}
		if p.failingSince.IsZero() {
			p.failingSince = time.Now()
		}
		if time.Since(p.failingSince) >= p.timeout || !sleep.For(ctx, repeatPause) {
			p.gaveUpAt = time.Now()
			return result, timeoutError(p.timeout, err)
		}
	}
}

// attemptOnce knows that an HTTP request which has got no connection was not sent.
func (p *linePublisher) attemptOnce(ctx context.Context, l line) (outcome, error) {
	var lacksConnection atomic.Bool
	result, err := p.attempt(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { lacksConnection.Store(true) },
		GotConn: func(httptrace.GotConnInfo) { lacksConnection.Store(false) },
	}), l)
	if result == inDoubt && lacksConnection.Load() {
		result = repeatable
	}
	return result, err
}

// readLines skips empty lines. The last line that it sends has an error, which is io.EOF at the end of the input.
func readLines(ctx context.Context, input io.Reader, lines chan<- line) {
	// Windows shells and editors write UTF-16 or a byte order mark.
	scanner := bufio.NewScanner(transform.NewReader(input, unicode.BOMOverride(transform.Nop)))
	scanner.Buffer(nil, maxData)
	for l := (line{}); l.err == nil; {
		l.number++
		switch {
		case scanner.Scan():
			text := strings.TrimSpace(scanner.Text())
			if text == "" {
				continue
			}
			l.channel, l.data, l.err = parseLine(text)
		case errors.Is(scanner.Err(), bufio.ErrTooLong):
			l.err = cli.Usagef("the line has more than %d bytes", maxData)
		default:
			l.err = cmp.Or(scanner.Err(), io.EOF)
		}
		select {
		case lines <- l:
		case <-ctx.Done():
			return
		}
	}
}

func parseLine(text string) (channel string, data bayeux.RawJSON, err error) {
	if strings.ContainsRune(text, 0) {
		return "", "", cli.Usagef("the line contains a zero byte, so the input is UTF-16, UTF-32 or not text; save it as UTF-8")
	}
	end := strings.IndexAny(text, " \t")
	if end < 0 || text[0] != '/' {
		return "", "", cli.Usagef(`write a channel, a space and JSON, as in /chat/demo {"text":"hello"}`)
	}
	channel = text[:end]
	if err := checkNotReserved(channel); err != nil {
		return "", "", err
	}
	data, err = parseData([]byte(strings.TrimSpace(text[end:])), "the data")
	return channel, data, err
}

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
