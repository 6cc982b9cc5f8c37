package backend

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"go.uber.org/zap"
)

// question is one request to the backend.
type question struct {
	lane  *lane
	party string
	kind  string // the type in the body
	data  any
	// urgent lets it pass the others that wait.
	urgent bool
}

// ask sends a question when its lane lets it, and has read interpret the answer.
func ask[T any](ctx context.Context, c *Client, q question, read func(status int, body []byte) (T, error)) (result T, err error) {
	defer func() { c.record(q.kind, err) }()
	leave, err := q.lane.enter(ctx, q.party, q.urgent)
	if err != nil {
		return result, err
	}
	defer leave()
	start := time.Now()
	status, body, err := c.post(ctx, q)
	if err != nil && ctx.Err() != nil {
		return result, errAbandoned // which says nothing about the backend
	}
	c.durations.WithLabelValues(q.kind).Observe(time.Since(start).Seconds())
	switch down, changed := q.lane.observe(q.party, answered(status, err)); {
	case changed && down:
		c.outages.Log(c.log, zap.WarnLevel, "the backend seems down; until it answers, clients that it has failed get one such request a second between them",
			zap.String("type", q.kind))
	case changed:
		c.recoveries.Log(c.log, zap.InfoLevel, "the backend answers again", zap.String("type", q.kind))
	}
	if err != nil {
		return result, err
	}
	return read(status, body)
}

// answered reports whether the backend itself has answered, if only with an error.
func answered(status int, err error) bool {
	switch status {
	case http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return false
	}
	return err == nil || errors.Is(err, errTooLarge)
}

var errTooLarge = errors.New("the answer is too large")

// post uses the transport directly, which follows no redirects, and whose errors do not quote the URL.
func (c *Client) post(ctx context.Context, q question) (status int, answer []byte, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, q.lane.timeout, fmt.Errorf("no answer within %v", q.lane.timeout))
	defer cancel()
	request, err := c.newRequest(ctx, q, time.Now())
	if err != nil {
		return 0, nil, err
	}
	response, err := c.cfg.Transport.RoundTrip(request)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	answer, err = io.ReadAll(io.LimitReader(response.Body, int64(q.lane.maxAnswer)+1))
	switch {
	case response.StatusCode != http.StatusOK:
		err = nil // the status says enough, however long the page that comes with it
	case len(answer) > q.lane.maxAnswer:
		err = fmt.Errorf("%w: more than %d bytes", errTooLarge, q.lane.maxAnswer)
	}
	return response.StatusCode, answer, err
}

func (c *Client) newRequest(ctx context.Context, q question, now time.Time) (*http.Request, error) {
	body, err := json.Marshal(struct {
		Type      string `json:"type"`
		Timestamp string `json:"timestamp"`
		Data      any    `json:"data"`
	}{q.kind, now.UTC().Format(time.RFC3339), q.data})
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, c.url.String(), bytes.NewReader(body))
	if err != nil {
		return nil, errors.New("the URL cannot be used")
	}
	id, timestamp := "msg_"+rand.Text(), strconv.FormatInt(now.Unix(), 10)
	request.Header = http.Header{
		"Content-Type": {"application/json"}, "Accept": {"application/json"}, "User-Agent": {"Halley"},
		"Webhook-Id": {id}, "Webhook-Timestamp": {timestamp}, "Webhook-Signature": {sign(c.keys, id, timestamp, body)},
	}
	if q.lane != c.calls {
		request.Header["Idempotency-Key"] = nil // not sent; lets net/http repeat it if a kept connection turns out closed
	}
	if user := c.url.User; user != nil {
		password, _ := user.Password()
		request.SetBasicAuth(user.Username(), password)
	}
	return request, nil
}

// sign returns the header webhook-signature.
func sign(keys [][]byte, id, timestamp string, body []byte) string {
	signatures := make([]string, len(keys))
	for i, key := range keys {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(id + "." + timestamp + "."))
		mac.Write(body)
		signatures[i] = "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
	}
	return strings.Join(signatures, " ")
}
