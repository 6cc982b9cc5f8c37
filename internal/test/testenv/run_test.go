package testenv

import (
	"errors"
	"io"
	"net/http"
	"net/netip"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/net/testhook"
)

// With synctest.Test, this crashes the race detector.
func TestRunWithManyDueTimers(t *testing.T) {
	before := runtime.GOMAXPROCS(0)
	Run(t, func(*testing.T) {
		var readers sync.WaitGroup
		for range 8 {
			readers.Go(func() {
				for range 20_000 {
					<-time.After(0)
				}
			})
		}
		readers.Wait()
	})
	if after := runtime.GOMAXPROCS(0); after != before {
		t.Errorf("%d processors after the bubble, %d before", after, before)
	}
}

// Each test has a network of its own, which the product reaches through the context.
func TestRunHasANetworkInMemory(t *testing.T) {
	var addr string
	Run(t, func(t *testing.T) {
		server := Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			time.Sleep(time.Hour)
			io.WriteString(w, r.RemoteAddr)
		}))
		addr = server.Listener.Addr().String()
		client := &http.Client{Transport: &http.Transport{DialContext: DialerFrom(t, netip.MustParseAddr("127.0.0.9"))}}
		began := time.Now()
		res, err := client.Get(server.URL)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		from, _ := io.ReadAll(res.Body)
		if took := time.Since(began); took != time.Hour || !strings.HasPrefix(string(from), "127.0.0.9:") {
			t.Errorf("got a request from %s after %v, want one from 127.0.0.9 after an hour", from, took)
		}
		if _, err := testhook.Listen(Context(t), addr); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("the product listens on the server's address: got %v, want %v", err, syscall.EADDRINUSE)
		}
	})
	if Virtual(t) || testhook.HostOf(Context(t)) != nil {
		t.Error("the test is still simulated after Run")
	}
	Run(t, func(t *testing.T) {
		if _, err := Dialer(t)(t.Context(), "tcp", addr); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("dialling the server of another run: got %v, want %v", err, syscall.ECONNREFUSED)
		}
	})
}
