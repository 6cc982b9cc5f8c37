// Package panicguard confines a parser's panic to the connection whose bytes caused it.
//
// It is meant only for code that works on the state of one connection, with no lock held: frames, inflating,
// messages, TLS. Any other panic ends the process, because a process that lives on with a lock held looks healthy
// and is not.
//
// A parser that returns an error defers [Recover]. One that does not defers [Mark], and the code that serves the
// connection defers [RecoverMarked].
//
// In tests and fuzzers nothing is contained except [Drill], so they still fail on a panic.
package panicguard

import (
	"errors"
	"fmt"
	"runtime/debug"
	"testing"
)

// Drill is the value with which a test of the containment itself panics.
var Drill = errors.New("contain: drill") //nolint:revive,staticcheck // a panic's value, never returned as an error

// Panic is a panic of a parser.
type Panic struct {
	Value any
	Stack []byte
}

func (p *Panic) Error() string { return fmt.Sprint("panic in a parser: ", p.Value) }

// Recover turns a panic into a [*Panic] in *err. It must be deferred.
func Recover(err *error) {
	if value := recover(); value != nil {
		*err = capturePanic(value)
	}
}

// Mark passes a panic on as a [*Panic], for [RecoverMarked]. It must be deferred.
func Mark() {
	if value := recover(); value != nil {
		panic(capturePanic(value))
	}
}

// RecoverMarked stops a panic that has passed through [Mark], and calls end, which closes the connection. Other
// panics go on. It must be deferred.
func RecoverMarked(end func(*Panic)) {
	switch value := recover().(type) {
	case nil:
	case *Panic:
		end(value)
	default:
		panic(value)
	}
}

func capturePanic(value any) *Panic {
	if p, ok := value.(*Panic); ok {
		return p
	}
	if testing.Testing() && value != any(Drill) {
		panic(value)
	}
	return &Panic{Value: value, Stack: debug.Stack()}
}
