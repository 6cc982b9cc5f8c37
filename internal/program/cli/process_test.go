package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

const childVar = "CLI_TEST_CHILD"

// TestMain lets the test binary act as the child process of the signal tests.
func TestMain(m *testing.M) {
	switch os.Getenv(childVar) {
	case "":
		os.Exit(m.Run())
	case "confined":
		os.Exit(printMemoryLimit())
	case "unheard":
		os.Exit(logToNobody())
	case "obedient", "slow", "stubborn":
		signalDebounce = time.Millisecond
		if os.Getenv(childVar) == "slow" {
			signalDebounce = time.Hour // A busy machine may keep its two signals far apart.
		}
		p := Program{Name: "child", Default: "wait", Commands: []Command{{Name: "wait", Declare: func(*Settings) Action {
			return Action{Run: func(ctx context.Context, call Call) error {
				came := make(chan os.Signal, 2)
				if os.Getenv(childVar) == "slow" {
					signal.Notify(came, os.Interrupt, syscall.SIGTERM)
				}
				fmt.Fprintln(call.Stdout, "ready")
				<-ctx.Done()
				fmt.Fprintln(call.Stdout, context.Cause(ctx))
				switch os.Getenv(childVar) {
				case "slow": // it ends with its standard input
					// Both signals must be there first: one that is handled after Main would kill the process.
					<-came
					<-came
					_, err := io.Copy(io.Discard, os.Stdin)
					return err
				case "stubborn":
					select {}
				}
				return ctx.Err()
			}}
		}}}}
		os.Exit(p.Main())
	}
}

func TestSignals(t *testing.T) {
	for _, c := range []struct {
		child  string
		send   []os.Signal
		says   []string
		status int
	}{
		{"obedient", []os.Signal{syscall.SIGTERM}, []string{"ready", "signal: terminated"}, ExitDone},
		{"obedient", []os.Signal{os.Interrupt}, []string{"ready", "signal: interrupt"}, ExitDone},
		{"slow", []os.Signal{syscall.SIGTERM, os.Interrupt}, []string{"ready", "signal: "}, ExitDone}, // both count as one signal
		{"stubborn", []os.Signal{os.Interrupt}, []string{"ready", "signal: interrupt"}, ExitFailed},
	} {
		t.Run(fmt.Sprint(c.child, c.send), func(t *testing.T) {
			cmd := exec.Command(os.Args[0])
			cmd.Env = append(environWithoutSettings(), childVar+"="+c.child)
			out, err := cmd.StdoutPipe()
			if err != nil {
				t.Fatal(err)
			}
			stdin, err := cmd.StdinPipe()
			if err != nil {
				t.Fatal(err)
			}
			var errs strings.Builder
			cmd.Stderr = &errs
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			lines := bufio.NewScanner(out)
			for i, want := range c.says {
				if !lines.Scan() || !strings.HasPrefix(lines.Text(), want) {
					t.Errorf("line %q, want %q", lines.Text(), want)
				}
				if i == 0 {
					for _, s := range c.send {
						cmd.Process.Signal(s)
					}
				}
			}
			if c.child == "stubborn" {
				again := time.NewTicker(10 * time.Millisecond)
				defer again.Stop()
				go func() {
					for {
						select {
						case <-again.C:
							cmd.Process.Signal(syscall.SIGTERM)
						case <-t.Context().Done():
							return
						}
					}
				}()
			}
			stdin.Close()
			cmd.Wait()
			if want := map[bool]int{true: 1}[c.status == ExitFailed]; strings.Count(errs.String(), "\n") != want || strings.Count(errs.String(), "second signal received") != want {
				t.Errorf("logged %q", &errs)
			}
			if got := cmd.ProcessState.ExitCode(); got != c.status {
				t.Errorf("exit status %d (%v), want %d", got, cmd.ProcessState, c.status)
			}
		})
	}
}

func TestStopWithoutSignal(t *testing.T) {
	ctx, stop := SignalContext(context.Background())
	if ctx.Err() != nil {
		t.Fatal("ended before any signal")
	}
	stop()
	if ctx.Err() == nil {
		t.Error("goes on after stop")
	}
}

func TestActor(t *testing.T) {
	execute, interrupt := Actor(t.Context(), func(ctx context.Context) error { <-ctx.Done(); return context.Cause(ctx) })
	why := errors.New("the other ended")
	done := make(chan error, 1)
	go func() { done <- execute() }()
	interrupt(why)
	if err := <-done; !errors.Is(err, why) {
		t.Errorf("ended with %v", err)
	}
}

// printMemoryLimit is a program in a container of 1000 MiB.
func printMemoryLimit() int {
	containerMemory = memlimit.Limit(1000 << 20)
	p := Program{Name: "child", Default: "print", Commands: []Command{{Name: "print", Declare: func(*Settings) Action {
		return Action{Run: func(_ context.Context, call Call) error {
			_, err := fmt.Fprint(call.Stdout, debug.SetMemoryLimit(-1)>>20, MemoryLimit()>>20)
			return err
		}}
	}}}}
	return p.Main()
}

func TestMemoryLimitOfContainer(t *testing.T) {
	t.Parallel()
	for variable, want := range map[string]string{"": "900 1000", "300MiB": "300 300", "2000MiB": "2000 1000"} {
		cmd := exec.CommandContext(t.Context(), os.Args[0])
		cmd.Env = append(environWithoutSettings(), childVar+"=confined", "GOMEMLIMIT="+variable)
		if got, err := cmd.Output(); err != nil || string(got) != want {
			t.Errorf("GOMEMLIMIT=%s: %s MiB, %v", variable, got, err)
		}
	}
}

// environWithoutSettings leaves out the HALLEY_ variables that steer the tests, about which a child would warn.
func environWithoutSettings() []string {
	return slices.DeleteFunc(os.Environ(), func(variable string) bool { return strings.HasPrefix(variable, "HALLEY_") })
}
