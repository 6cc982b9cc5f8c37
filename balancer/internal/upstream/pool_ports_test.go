package upstream

import (
	"errors"
	"io"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestSurplusConnectionsLeaveFewPortsInTimeWait(t *testing.T) {
	t.Parallel()
	ln := testenv.Listen(t)
	p := New(ln.Addr().String(), &Connector{Proxy: ProxyOff}, func() *Limits { return &Limits{} })
	p.SetPortRange(200)
	for i, want := range []error{io.EOF, io.EOF, syscall.ECONNRESET} {
		w, fail := p.Get(Origin{}, true, time.Minute)
		if fail != nil {
			t.Fatal(fail)
		}
		comet, err := ln.Accept()
		if err != nil {
			t.Fatal(err)
		}
		p.Put(w)
		if _, err := comet.Read(make([]byte, 1)); !errors.Is(err, want) {
			t.Errorf("connection %d ended with %v, want %v", i, err, want)
		}
		comet.Close()
	}
	if !p.allowTimeWait(time.Now().Add(timeWait)) {
		t.Error("still resets when the ports are free again")
	}
}

func TestRetiredConnectionsAreClosedWithinTheAllowanceAndNeverReset(t *testing.T) {
	t.Parallel()
	ln := testenv.Listen(t)
	limits := &Limits{MaxIdle: 10, MaxIdleTime: time.Hour}
	p := New(ln.Addr().String(), &Connector{Proxy: ProxyOff}, func() *Limits { return limits })
	p.SetPortRange(200)
	for i, wantIdle := range []int{0, 0, 1} {
		w, fail := p.Get(Origin{}, true, time.Minute)
		if fail != nil {
			t.Fatal(fail)
		}
		comet, err := ln.Accept()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { comet.Close(); w.Close() })
		w.Retire()
		if got := p.NumIdle(); got != wantIdle {
			t.Fatalf("after connection %d, %d are idle, want %d", i, got, wantIdle)
		}
		if wantIdle > 0 {
			continue
		}
		if _, err := comet.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Errorf("connection %d ended with %v, want %v", i, err, io.EOF)
		}
	}
}
