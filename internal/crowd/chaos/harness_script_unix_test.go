//go:build unix

package chaos

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/crowd/crowdtest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// script stands for a command in virtual time. It is called for each line of its input, and returns what the command prints.
type script func(line string) string

// endOfInput is what a publisher's script gets last. The command exits when that call returns.
const endOfInput = "end of input\n"

// runScripts publishes 200 messages in 2 s, with a --late of 2 s and a --grace of 5 s. Each real client gets what the publisher prints.
func runScripts(t *testing.T, publisher script, clients ...script) (report *Report) {
	t.Helper()
	shell := idleProcess(t)
	testenv.Run(t, func(t *testing.T) {
		r := newScriptedRun(t, len(clients))
		var scripts sync.WaitGroup
		defer scripts.Wait()
		var printing sync.Mutex
		var inputs []chan string
		for i, client := range clients {
			c := r.addScriptedClient(i, shell)
			input := make(chan string, 1000)
			inputs = append(inputs, input)
			scripts.Go(func() {
				for line := range input {
					output := client(line)
					printing.Lock()
					io.WriteString(c.process.untilTerminated(c), output)
					printing.Unlock()
				}
			})
		}
		file, err := os.Create(filepath.Join(t.TempDir(), "input")) // A goroutine that waits at a pipe would stop the virtual clock.
		if err != nil {
			t.Fatal(err)
		}
		r.command = &process{input: file, shell: shell, exited: make(chan struct{}), state: new(os.ProcessState)}
		scripts.Go(func() { playPublisher(r.command, publisher, inputs) })

		report = r.newReport()
		kill := time.AfterFunc(r.cfg.commandStart+time.Millisecond, func() { file.Close() }) // No signal can end a script.
		if !r.tryCommands(r.ctx, report) {
			return
		}
		kill.Stop()
		end := r.publishWithFaults(r.ctx, report)
		printing.Lock()
		defer printing.Unlock()
		for _, c := range r.realClients {
			c.process.isTerminated.Store(true)
		}
		r.judgeRealClients(report, end)
		r.finishReport(report, end)
	})
	return report
}

// idleProcess is the shell of all scripts. It leads no process group, so the signals that end a command reach nobody.
func idleProcess(t *testing.T) *os.Process {
	t.Helper()
	idle := exec.CommandContext(t.Context(), "sleep", "3600")
	if err := idle.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { idle.Wait() })
	return idle.Process
}

func newScriptedRun(t *testing.T, clients int) *run {
	t.Helper()
	cfg := quickConfig(crowdtest.New(t).URL)
	cfg.Clients = 0
	cfg.Rooms = 1
	cfg.Rate = 100
	cfg.Duration = 2 * time.Second
	cfg.Late = 2 * time.Second
	cfg.Grace = 5 * time.Second
	cfg.commandStart = 5 * time.Second
	cfg.PublishWith = "script"
	cfg.SubscribeWith = slices.Repeat([]string{"script"}, clients)
	ctx := testenv.Context(t)
	r, err := newRun(ctx, ctx, cfg)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func (r *run) addScriptedClient(i int, shell *os.Process) *realClient {
	c := &realClient{process: &process{shell: shell}, counted: client{run: r, kind: r.imitatedKinds() + i, room: r.rooms[0], everConnected: true}}
	r.realClients = append(r.realClients, c)
	return c
}

// playPublisher follows the file that is the command's input, until the run has closed it.
func playPublisher(command *process, publisher script, clients []chan string) {
	handled := 0
	for isOpen := true; isOpen; time.Sleep(10 * time.Millisecond) {
		_, err := command.input.Stat()
		isOpen = err == nil
		all, _ := os.ReadFile(command.input.Name())
		for line := range strings.Lines(string(all[handled:])) {
			if !strings.HasSuffix(line, "\n") {
				break // The run is still writing this line.
			}
			handled += len(line)
			output := publisher(line)
			for _, input := range clients {
				input <- output
			}
		}
	}
	publisher(endOfInput)
	for _, input := range clients {
		close(input)
	}
	close(command.exited)
}
