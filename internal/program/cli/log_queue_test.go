package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// stalledReader is a pipe whose reader waits until resume is closed.
type stalledReader struct {
	resume chan struct{}
	mu     sync.Mutex
	text   strings.Builder
}

func (r *stalledReader) Write(p []byte) (int, error) {
	<-r.resume
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.text.Write(p)
}

// serverThatLogs is a program whose server calls serve with its log.
func serverThatLogs(serve func(*zap.Logger) error) *Program {
	return &Program{Name: "p", Default: "serve", Commands: []Command{{Name: "serve", Server: true, Declare: func(s *Settings) Action {
		level := s.Log()
		s.Duration(new(time.Minute), "timeout", "How long to wait.")
		return Action{Run: func(_ context.Context, call Call) error {
			log := NewLogger(call.Stderr, *level)
			call.LogWarnings(log)
			return serve(log)
		}}
	}}}}
}

func runServer(stderr io.Writer, serve func(*zap.Logger) error, args ...string) int {
	return serverThatLogs(serve).Run(context.Background(), Call{
		Args: args, Stdout: io.Discard, Stderr: stderr, LookupEnv: func(string) (string, bool) { return "", false },
	})
}

// The count of dropped lines belongs to the process, so this test is not parallel.
func TestBlockedLogDropsLinesAndSaysSo(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		const lines, size = 100, 100 << 10
		pipe := &stalledReader{resume: make(chan struct{})}
		before := DroppedLogLines()
		runServer(pipe, func(log *zap.Logger) error {
			for i := range lines {
				log.Info(fmt.Sprint("line ", i), zap.String("text", strings.Repeat("x", size)))
			}
			close(pipe.resume)
			synctest.Wait()
			log.Info("last")
			return nil
		})
		const kept = maxQueuedLog / size
		got := strings.Split(strings.TrimSpace(pipe.text.String()), "\n")
		if dropped := DroppedLogLines() - before; dropped != lines-kept || len(got) != kept+2 {
			t.Fatalf("%d lines were dropped and %d written, want %d and %d", dropped, len(got), lines-kept, kept+2)
		}
		for i, want := range map[int]string{0: `"line 0"`, kept - 1: fmt.Sprintf(`"line %d"`, kept-1), kept: fmt.Sprintf(`"lines":%d`, lines-kept), kept + 1: `"last"`} {
			if !strings.Contains(got[i], want) {
				t.Errorf("line %d lacks %s: %.200s", i, want, got[i])
			}
		}
	})
}

func TestServerEndsDespiteABlockedLog(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		pipe := &stalledReader{resume: make(chan struct{})}
		defer close(pipe.resume)
		began := time.Now()
		status := runServer(pipe, func(log *zap.Logger) error {
			log.Info("a line")
			return errors.New("a failure, which is printed too")
		}, "--timeout=30")
		if took := time.Since(began); status != ExitFailed || took != time.Second {
			t.Errorf("ended with status %d after %v, want %d after 1s", status, took, ExitFailed)
		}
	})
}

func TestServerLogsTheWarningsAboutItsSettings(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"--timeout=30":                   `"msg":"settings applied with warnings","warning":"--timeout: 30 without a unit`,
		"--timeout=30 --log-level=error": "p serve: warning: --timeout: 30 without a unit",
		"--timeout=30 --log-level=loud":  "p serve: warning: --timeout: 30 without a unit",
	} {
		testenv.Run(t, func(t *testing.T) {
			var said strings.Builder
			runServer(&said, func(*zap.Logger) error { return nil }, strings.Fields(args)...)
			if got := said.String(); !strings.Contains(got, want) || strings.Count(got, "without a unit") != 1 {
				t.Errorf("%s: got %q, want %q once", args, got, want)
			}
		})
	}
}

// logToNobody is a server that prints how many lines it has lost, once it has lost any.
func logToNobody() int {
	return serverThatLogs(func(log *zap.Logger) error {
		log.Info("a line")
		for DroppedLogLines() == 0 {
			time.Sleep(time.Millisecond)
		}
		_, err := fmt.Print(DroppedLogLines())
		return err
	}).Main()
}

func TestServerSurvivesTheEndOfItsLogsReader(t *testing.T) {
	t.Parallel()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	r.Close()
	defer w.Close()
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(environWithoutSettings(), childVar+"=unheard")
	cmd.Stderr = w
	if got, err := cmd.Output(); err != nil || string(got) != "1" {
		t.Errorf("the server has lost %q lines, and ended with %v", got, err)
	}
}
