// Package sdnotify tells systemd when a program has started, why it is not ready, and when it stops, by the datagrams
// of sd_notify(3). Without NOTIFY_SOCKET it does nothing. A failure to send is logged, and never stops the program.
//
// [Report] has one goroutine, which ends with its stop function. There are no locks.
package sdnotify

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"
)

const (
	socketVariable = "NOTIFY_SOCKET"
	startingPeriod = 100 * time.Millisecond // between checks, until the program has started
	runningPeriod  = 2 * time.Second
	sendTimeout    = time.Second
	maxStatus      = 500 // characters; systemd drops a datagram of over 4 KiB
)

// Check tells whether `systemctl start` may return, and why the program is not ready, or nil. A program that waits for
// other machines can have started without being ready.
type Check func() (started bool, notReady error)

// WhenReady is the Check of a program that has started once it listens and is ready.
func WhenReady(listening func() bool, checkReady func() error) Check {
	return func() (bool, error) {
		err := checkReady()
		return err == nil && listening(), err
	}
}

// Report sends what check returns whenever that changes, until stop is called. If ctx ends first, it says that the
// service is stopping. stop itself says nothing, because the service may go on in a successor.
func Report(ctx context.Context, log *zap.Logger, check Check) (stop func()) {
	if os.Getenv(socketVariable) == "" {
		return func() {}
	}
	r := &reporter{log: log, check: check, send: send}
	quit := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() { r.run(ctx, quit) })
	return func() {
		close(quit)
		running.Wait()
	}
}

// ClaimService makes this process the main one of the service. A successor calls it before its predecessor exits, which
// would otherwise end the service.
func ClaimService(log *zap.Logger) {
	if os.Getenv(socketVariable) != "" {
		r := &reporter{log: log, send: send}
		r.notify(fmt.Sprint("MAINPID=", os.Getpid()))
	}
}

type reporter struct {
	// Fixed after construction.
	log   *zap.Logger
	check Check
	send  func(message string) error

	// Owned by run.
	started bool   // systemd has been told so
	status  string // the last that it got
	failing bool   // the last send has failed
}

func (r *reporter) run(ctx context.Context, quit <-chan struct{}) {
	defer func() {
		// A successor that has not started must not stop the service of its predecessor.
		if ctx.Err() != nil && r.started {
			r.notify("STOPPING=1\nSTATUS=leaving")
		}
	}()
	for ctx.Err() == nil {
		r.sendChanges()
		period := startingPeriod
		if r.started {
			period = runningPeriod
		}
		select {
		case <-quit:
			return
		case <-ctx.Done():
		case <-time.After(period):
		}
	}
}

func (r *reporter) sendChanges() {
	started, notReady := r.check()
	started = started || r.started
	status := "starting"
	if notReady != nil {
		// The reason may quote a peer, and each line would be a command.
		status = fmt.Sprintf("not ready: %.*s", maxStatus, strings.Map(controlToSpace, notReady.Error()))
	} else if started {
		status = "ready"
	}
	message := "STATUS=" + status
	if started != r.started {
		message = "READY=1\n" + message
	} else if status == r.status {
		return
	}
	r.notify(message)
	if !r.failing {
		r.started, r.status = started, status
	}
}

func controlToSpace(r rune) rune { return max(r, ' ') }

func (r *reporter) notify(message string) {
	err := r.send(message)
	if err != nil && !r.failing {
		r.log.Warn("could not notify the service manager at "+socketVariable, zap.Error(err))
	}
	r.failing = err != nil
}

// send has a deadline, unlike go-systemd's SdNotify, so that a full socket cannot keep the program from exiting.
func send(message string) error {
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: os.Getenv(socketVariable)})
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetWriteDeadline(time.Now().Add(sendTimeout)); err != nil {
		return err
	}
	_, err = conn.Write([]byte(message))
	return err
}
