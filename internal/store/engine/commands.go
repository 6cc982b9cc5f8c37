package engine

import (
	"encoding/json"

	"github.com/nats-io/nats.go"

	"github.com/halleycomet/halley/internal/store/readwire"
)

// answerVerifications serves the requests of restores and moves.
func answerVerifications(conn *nats.Conn, node string, logs *logSet) error {
	_, err := conn.Subscribe(readwire.VerifySubject(node), func(m *nats.Msg) {
		text, _ := json.Marshal(verify(logs, string(m.Data)))
		_ = m.Respond(text) // without an answer, the command asks again
	})
	return err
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
