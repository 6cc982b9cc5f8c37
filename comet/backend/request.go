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
	"mime"
	"net/http"
	"strconv"
	"strings"
	"time"

	"go.uber.org/zap"
)

// question is one request to the backend.
type question struct {
	lane  *lane
	from  sender
	kind  string // the type in the body
	data  any
	class class
}

// response is what has come for a question, if anything.
type response struct {
	status    int
	mediaType string
	body      []byte
	err       error
}

// isHTML reports whether the body is HTML. Many frameworks give that type to an empty body, or to JSON.
func (r *response) isHTML() bool {
	isDeclaredHTML := r.mediaType == "text/html" && bytes.Contains(r.body, []byte("<")) && !json.Valid(r.body)
	return isDeclaredHTML || strings.HasPrefix(http.DetectContentType(r.body), "text/html")
}

// ask sends a question when its lane lets it, and has read interpret the answer.
func ask[T any](ctx context.Context, c *Client, q question, read func(status int, body []byte) (T, error)) (result T, err error) {
	leave, err := q.lane.awaitTurn(ctx, q, nil)
	if err != nil {
		c.recordOutcome(q, response{}, err)
		return result, err
	}
	return askInTurn(ctx, c, q, leave, read)
}

// askInTurn is ask for a question that has its place, which leave gives up.
func askInTurn[T any](ctx context.Context, c *Client, q question, leave func(), read func(int, []byte) (T, error)) (result T, err error) {
	r := c.send(ctx, q, leave)
	switch {
	case r.err != nil:
		err = r.err
	case q.lane == c.handshakes && r.status == http.StatusForbidden && r.isHTML():
		err = ErrBlocked
	default:
		result, err = read(r.status, r.body)
	}
	c.recordOutcome(q, r, err)
	return result, err
}

// send returns when ctx ends. A request that was sent keeps its place even then, since the backend goes on working.
func (c *Client) send(ctx context.Context, q question, leave func()) response {
	if q.lane != c.calls && !q.lane.maySend(q.from) { // calls have reserved their turn
		leave()
		return response{err: errDown}
	}
	done := make(chan response, 1)
	go func() {
		r := c.postAndObserve(q)
		leave()
		done <- r
	}()
	select {
	case r := <-done:
		return r
	case <-ctx.Done():
		return response{err: errAbandoned}
	}
}

// postAndObserve posts a question, and tells its lane how that went.
func (c *Client) postAndObserve(q question) response {
	start := time.Now()
	ctx, end := q.lane.beginRequest(c.life)
	r := c.post(ctx, q)
	wasAnswered := backendAnswered(r.status, r.err)
	end(wasAnswered)
	if r.err != nil && c.life.Err() != nil {
		return response{err: errAbandoned} // which says nothing about the backend
	}
	c.durations.WithLabelValues(q.kind).Observe(time.Since(start).Seconds())
	down, changed := q.lane.recordResult(q, wasAnswered)
	switch {
	case changed && down:
		c.outages.Log(c.log, zap.WarnLevel, "the backend seems down; until it responds, clients whose requests failed share one retry per second",
			zap.String("type", q.kind))
	case changed:
		c.recoveries.Log(c.log, zap.InfoLevel, "the backend has recovered", zap.String("type", q.kind))
	}
	return r
}

// backendAnswered reports whether the backend itself has answered, if only with an error.
func backendAnswered(status int, err error) bool {
	switch status {
	case http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return false
	}
	return err == nil || errors.Is(err, errTooLarge)
}

var errTooLarge = errors.New("the response is too large")

// post uses the transport directly, which follows no redirects, and whose errors do not quote the URL.
func (c *Client) post(ctx context.Context, q question) response {
	request, err := c.newRequest(ctx, q, time.Now())
	if err != nil {
		return response{err: err}
	}
	answer, err := c.cfg.Transport.RoundTrip(request)
	if err != nil {
		return response{err: err}
	}
	defer answer.Body.Close()
	r := response{status: answer.StatusCode}
	r.mediaType, _, _ = mime.ParseMediaType(answer.Header.Get("Content-Type"))
	r.body, r.err = io.ReadAll(io.LimitReader(answer.Body, int64(q.lane.maxAnswer)+1))
	switch {
	case !isSuccess(r.status):
		r.err = nil // the status says enough, however long the page that comes with it
	case len(r.body) > q.lane.maxAnswer:
		r.err = fmt.Errorf("%w: more than %d bytes", errTooLarge, q.lane.maxAnswer)
	}
	return r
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
