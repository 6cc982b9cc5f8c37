package seti_test

import (
	"strings"
	"testing"
	"unsafe"

	"github.com/halleycomet/halley/comet"
)

func TestSendEncodesOnce(t *testing.T) {
	t.Parallel()
	server, s := newAlone(t)
	encodings := map[*byte]bool{}
	server.AddExtension(comet.Extension{Outgoing: func(_ *comet.Session, m *comet.Message) bool {
		encodings[unsafe.StringData(string(m.Raw))] = true
		return true
	}})
	for user := range strings.FieldsSeq("ann ann bob") {
		s.Associate(user, localSession(t, server))
	}
	must(t, s.Send("/a", 1, "ann", "bob"))
	if len(encodings) != 1 {
		t.Errorf("%d encodings", len(encodings))
	}
}
