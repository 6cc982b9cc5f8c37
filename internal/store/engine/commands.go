package engine

import (
	"encoding/json"
	"errors"

	"github.com/nats-io/nats.go"

	"github.com/halleycomet/halley/internal/store/logfiles"
	"github.com/halleycomet/halley/internal/store/readwire"
)

// answerCommands serves the requests of backups and restores.
func answerCommands(conn *nats.Conn, node string, logs *logSet) error {
	// Without an answer, the command asks again.
	_, noCopies := conn.Subscribe(readwire.CopySubject(node), func(m *nats.Msg) {
		if err := m.RespondMsg(copyRecords(logs, m.Data)); errors.Is(err, nats.ErrMaxPayload) {
			_ = m.RespondMsg(&nats.Msg{Header: statusHeader(readwire.StatusTooLarge, 0, nil)})
		}
	})
	_, noVerifications := conn.Subscribe(readwire.VerifySubject(node), func(m *nats.Msg) {
		text, _ := json.Marshal(verify(logs, string(m.Data)))
		_ = m.Respond(text)
	})
	return errors.Join(noCopies, noVerifications)
}

// copyRecords packs records into one message, which is many times faster than a message for each.
func copyRecords(logs *logSet, request []byte) *nats.Msg {
	q, log, err := parseRequest(logs, request)
	if err != nil {
		return &nats.Msg{Header: statusHeader("", 0, err)}
	}
	var data []byte
	through := q.After
	progress, err := log.Read(q.Filter, q.After, q.UpTo, func(r logfiles.Record) bool {
		if len(data) > 0 && len(data)+len(r.Message) > q.MaxBytes {
			return false
		}
		data, through = readwire.AppendRecord(data, r.Sequence-through, r.Time, r.Subject, r.Header, r.Message), r.Sequence
		return true
	})
	if progress.Lost {
		return &nats.Msg{Header: statusHeader(readwire.StatusLost, progress.Through, nil)}
	}
	return &nats.Msg{Header: statusHeader(readwire.StatusDone, through, err), Data: data}
}

// verify tells a restore what this node has on its disk. NATS does not sync the files that it restores, and
// calls a replica current that has yet to copy anything.
func verify(logs *logSet, stream string) (v readwire.Verified) {
	all, err := logs.list()
	if log := all[stream]; log != nil {
		v.Records, v.End, err = log.Verify()
	}
	if err != nil {
		v.Fault = err.Error()
	}
	return v
}
