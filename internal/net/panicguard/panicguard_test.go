package panicguard_test

import (
	"bytes"
	"errors"
	"testing"

	"github.com/halleycomet/halley/internal/net/panicguard"
)

func parseWithError(value any) (err error) {
	defer panicguard.Recover(&err)
	panic(value)
}

func parseMarked(value any) {
	defer panicguard.Mark()
	panic(value)
}

// serve returns the panic that ended the connection, and the one that would have ended the process.
func serve(work func()) (contained *panicguard.Panic, escaped any) {
	defer func() { escaped = recover() }()
	defer panicguard.RecoverMarked(func(p *panicguard.Panic) { contained = p })
	work()
	return nil, nil
}

func TestPanicBecomesAnError(t *testing.T) {
	var p *panicguard.Panic
	if err := parseWithError(panicguard.Drill); !errors.As(err, &p) || !bytes.Contains(p.Stack, []byte("parseWithError")) {
		t.Errorf("got %v, want a Panic whose stack names the parser", err)
	}
}

func TestOnlyMarkedPanicsAreContained(t *testing.T) {
	p, escaped := serve(func() { parseMarked(panicguard.Drill) })
	if p == nil || escaped != nil || !bytes.Contains(p.Stack, []byte("parseMarked")) {
		t.Errorf("in a parser: contained %v, escaped %v", p, escaped)
	}
	if p, escaped := serve(func() { panic(panicguard.Drill) }); p != nil || escaped == nil {
		t.Errorf("outside a parser: contained %v, escaped %v", p, escaped)
	}
}

func TestRealPanicsStillFailTests(t *testing.T) {
	for name, work := range map[string]func(){
		"Mark":    func() { parseMarked("index out of range") },
		"Recover": func() { parseWithError("index out of range") },
	} {
		if p, escaped := serve(work); p != nil || escaped != "index out of range" {
			t.Errorf("%s: contained %v, escaped %v", name, p, escaped)
		}
	}
}
