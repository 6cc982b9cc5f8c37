package natslog

import (
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
)

func TestEncodedResponseIsReadOnlyIfWhole(t *testing.T) {
	t.Parallel()
	record := Record{Sequence: 7, Time: 5, Subject: []byte("a.b"), Header: []byte("NATS/1.0\r\nUser-Id: 1\r\nUser: ann\r\n\r\n"), Message: []byte("{}")}
	var pieces []*nats.Msg
	for piece := range slices.Chunk(append(AppendRecord(nil, 3, record), 0), 20) {
		pieces = append(pieces, &nats.Msg{Data: piece, Header: nats.Header{OffsetHeader: {strconv.Itoa(20 * len(pieces))}}})
	}
	end := pieces[len(pieces)-1].Header
	end.Set("Status", StatusDone)
	end.Set(ThroughHeader, "9")
	read := func(pieces []*nats.Msg) (r response, err error) {
		for _, piece := range pieces {
			if err := r.add(piece); err != nil {
				return r, err
			}
		}
		err = r.decode(3)
		return r, err
	}

	r, err := read(pieces)
	if err != nil || len(r.messages) != 1 || r.through != 9 {
		t.Fatalf("got %+v and the error %v, want one record", r, err)
	}
	if m := r.messages[0]; m.Sequence != 7 || m.Subject != "a.b" || m.Field("User") != "ann" || string(m.AppendHeader(nil)) != string(record.Header) {
		t.Errorf("got %+v, want %+v", m, record)
	}
	for lost := range len(pieces) - 1 {
		if _, err := read(slices.Delete(slices.Clone(pieces), lost, lost+1)); !errors.Is(err, errIncomplete) {
			t.Errorf("without the piece %d, got the error %v, want %v", lost, err, errIncomplete)
		}
	}
}

func TestRequestAsksForEncodedRecordsAsTheLastReleaseExpects(t *testing.T) {
	t.Parallel()
	const want = `"packed":true`
	if got, err := json.Marshal(ReadRequest{Encoded: true}); err != nil || !strings.Contains(string(got), want) {
		t.Errorf("got %s and the error %v, want %s in it", got, err, want)
	}
}
