package natslog

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/comet/store"
)

// Jump says that the records after a sequence number have the positions after Position.
type Jump struct {
	Sequence uint64 `json:"sequence"`
	Position uint64 `json:"position"`
	// AtStart is set if a node has made the jump as a precaution, at its start. Any other jump is a mark, which says that
	// records may have been lost there.
	AtStart bool `json:"start,omitempty"`
}

// Jumps translate between a stream's sequence numbers and the log's positions. The oldest comes first.
type Jumps []Jump

// ParseJumps returns the jumps of a stream.
func ParseJumps(cfg js.StreamConfig) (all Jumps, err error) {
	text, hasJumps := cfg.Metadata[JumpsKey]
	if !hasJumps && cfg.Metadata[LayoutKey] != Jumping {
		return nil, nil
	}
	err = json.Unmarshal([]byte(text), &all)
	var last Jump
	for _, j := range all {
		if max(j.Sequence, j.Position) > store.MaxPosition || j.Sequence < last.Sequence || j.Position <= (Jumps{last}).PositionAfter(j.Sequence) {
			err = errors.New("the positions do not rise")
		}
		last = j
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %s of the stream %s: %v", ErrLayout, JumpsKey, cfg.Name, err)
	}
	return all, nil
}

// PositionAfter returns the highest position that lies before all records after a sequence number.
func (all Jumps) PositionAfter(sequence uint64) uint64 {
	for _, j := range slices.Backward(all) {
		if sequence >= j.Sequence {
			return j.Position + sequence - j.Sequence
		}
	}
	return sequence
}

// PositionOf returns the position of a record.
func (all Jumps) PositionOf(sequence uint64) uint64 { return all.PositionAfter(sequence-1) + 1 }

// SequenceAt returns the highest sequence number that does not lie above a position.
func (all Jumps) SequenceAt(position uint64) uint64 {
	sequence := position
	for _, j := range all {
		if position >= j.Position {
			sequence = j.Sequence + position - j.Position
		} else {
			sequence = min(sequence, j.Sequence)
		}
	}
	return sequence
}

// SequenceOf returns where to continue after a position, or store.ErrExpired for one that was jumped over.
func (all Jumps) SequenceOf(position uint64) (uint64, error) {
	sequence := all.SequenceAt(position)
	if position > 0 && all.SequenceAt(position-1) == sequence && !slices.ContainsFunc(all, func(j Jump) bool { return j.Position == position }) {
		return 0, store.ErrExpired
	}
	return sequence, nil
}

// HasMarkAbove reports whether records may have been lost after a position.
func (all Jumps) HasMarkAbove(position uint64) bool {
	return slices.ContainsFunc(all, func(j Jump) bool { return !j.AtStart && j.Position > position })
}

// SequenceSpan returns what a stream holds, in sequence numbers.
func SequenceSpan(info *js.StreamInfo) store.Span {
	span := store.Span{Log: info.Config.Metadata[LogKey], Start: info.State.FirstSeq - 1, End: info.State.LastSeq}
	if info.State.Msgs == 0 {
		span.Start = span.End
	}
	return span
}

// Span returns what a stream with these jumps holds. A jump after its start does not move the start, since it drops no record.
func (all Jumps) Span(info *js.StreamInfo) store.Span {
	span := SequenceSpan(info)
	if span.Start > 0 {
		span.Start = all.PositionOf(span.Start)
	}
	if span.End > 0 {
		span.Skipped = all.PositionAfter(span.End) - all.PositionOf(span.End)
	}
	span.End = all.PositionAfter(span.End)
	return span
}
