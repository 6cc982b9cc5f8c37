package natslog

import (
	"context"
	"crypto/rand"
	"errors"
	"maps"
	"strconv"

	"github.com/nats-io/nats.go"
	js "github.com/nats-io/nats.go/jetstream"
)

const (
	// One node stages a batch in a folder of its own, which takes six syncs in all. Replicas stage it in memory.
	MinBatchAlone, MinBatchReplicated = 8, 2
	// MaxBatchRecords is what NATS takes by default. MaxBatchBytes lets a batch be written well within a second.
	MaxBatchRecords, MaxBatchBytes = 1000, 1 << 20
)

// The headers of an atomic batch.
const (
	BatchIDHeader       = "Nats-Batch-Id"
	batchSequenceHeader = "Nats-Batch-Sequence"
	BatchCommitHeader   = "Nats-Batch-Commit"
)

var errNoConfirmation = errors.New("the response is not a confirmation from the stream")

// MinBatch returns the fewest records that are worth an atomic batch, or 0 if the stream takes none.
func MinBatch(conn *nats.Conn, cfg js.StreamConfig) int {
	switch {
	case !cfg.AllowAtomicPublish || IsOlderThan(conn, BatchesSince):
		return 0
	case cfg.Replicas > 1:
		return MinBatchReplicated
	}
	return MinBatchAlone
}

// Send writes one record.
func (l Layout) Send(ctx context.Context, conn *nats.Conn, m *nats.Msg) (ack js.PubAck, err error) {
	if err = Request(ctx, conn, m, &ack); err == nil && (ack.Stream != l.Stream || ack.Sequence == 0) {
		err = errNoConfirmation
	}
	return ack, err
}

// SendBatch writes all records or none, and returns the sequence number of the first. NATS refuses the batch if it knows any
// of their keys.
func (l Layout) SendBatch(ctx context.Context, conn *nats.Conn, messages []*nats.Msg) (first uint64, err error) {
	id := rand.Text()[:13] // it is stored with each record
	part := &nats.Msg{Header: nats.Header{}}
	for i, m := range messages {
		clear(part.Header)
		maps.Copy(part.Header, m.Header)
		part.Subject, part.Data = m.Subject, m.Data
		part.Header.Set(BatchIDHeader, id)
		part.Header.Set(batchSequenceHeader, strconv.Itoa(i+1))
		if i == len(messages)-1 {
			break
		}
		if err := conn.PublishMsg(part); err != nil {
			return 0, err
		}
	}
	part.Header.Set(BatchCommitHeader, "1")
	var ack struct {
		Stream, Batch string
		Seq           uint64
	}
	err = Request(ctx, conn, part, &ack)
	switch {
	case err != nil:
		return 0, err
	case ack.Stream != l.Stream || ack.Batch != id:
		return 0, errNoConfirmation
	}
	return ack.Seq + 1 - uint64(len(messages)), nil
}

// MaxPack returns the size of the largest pack that a stream takes, beside the headers of a batch.
func MaxPack(conn *nats.Conn, cfg js.StreamConfig) int {
	const headers = 256
	if cfg.MaxMsgSize > 0 {
		return min(int(cfg.MaxMsgSize), int(conn.MaxPayload())) - headers
	}
	return int(conn.MaxPayload()) - headers
}
