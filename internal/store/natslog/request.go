package natslog

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/nats-io/nats.go"
	js "github.com/nats-io/nats.go/jetstream"
)

// Errors of JetStream for which its client has no names.
const (
	CodeSubjectsTaken js.ErrorCode = 10065
	CodeNotClustered  js.ErrorCode = 10074
)

// Request sends a message to JetStream and reads the JSON of its answer into result, unless that is an error.
func Request(ctx context.Context, conn *nats.Conn, m *nats.Msg, result any) error {
	answer, err := conn.RequestMsgWithContext(ctx, m)
	if errors.Is(err, nats.ErrNoResponders) || errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("JetStream does not respond: %w", err)
	} else if err != nil {
		return err
	}
	if bytes.Contains(answer.Data, []byte(`"error"`)) {
		var failure struct{ Error *js.APIError }
		if err := json.Unmarshal(answer.Data, &failure); err != nil {
			return err
		} else if failure.Error != nil {
			return failure.Error
		}
	}
	if result == nil {
		return nil
	}
	return json.Unmarshal(answer.Data, result)
}

// APISubject returns where JetStream takes an operation for a stream.
func APISubject(operation, stream string) string {
	return js.DefaultAPIPrefix + "STREAM." + operation + "." + stream
}

// Call calls an operation of JetStream's API for a stream. The body and the result may be nil.
func Call(ctx context.Context, conn *nats.Conn, operation, stream string, body, result any) (err error) {
	m := &nats.Msg{Subject: APISubject(operation, stream)}
	if body != nil {
		if m.Data, err = json.Marshal(body); err != nil {
			return err
		}
	}
	return Request(ctx, conn, m, result)
}

// HasCode reports whether JetStream has answered with this error.
func HasCode(err error, code js.ErrorCode) bool {
	failure, ok := errors.AsType[*js.APIError](err)
	return ok && failure.ErrorCode == code
}
