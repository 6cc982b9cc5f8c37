package chaos

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"time"
)

// Planned is a fault that is to happen: once, or again and again.
type Planned struct {
	At    time.Duration // after the publishing has begun
	Every time.Duration // 0: once
	Act   Act
}

// Act is what can be done to a server.
type Act interface {
	// Do injects the fault. It calls begun with a short description at the moment the fault begins, and
	// returns once the fault has been undone. If ctx ends, the fault is undone at once.
	Do(ctx context.Context, begun func(what string)) error
	String() string
}

// checkPlan reports an act that cannot work before the run starts, to save the user the wait. Acts that can
// check this have a Ready method.
func checkPlan(ctx context.Context, plan []Planned) error {
	for _, p := range plan {
		if act, ok := p.Act.(interface{ Ready(context.Context) error }); ok {
			if err := act.Ready(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// Command is a fault caused by a shell command.
type Command string

func (c Command) String() string { return string(c) }

// commandGrace is how long a command may go on after the publishing has ended.
const commandGrace = 10 * time.Second

// Do runs the command.
func (c Command) Do(ctx context.Context, begun func(string)) error {
	return c.run(ctx, begun, commandGrace)
}

func (c Command) run(ctx context.Context, begun func(string), patience time.Duration) error {
	// ctx takes effect only once the command runs: a fault that has been reported must happen.
	running, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	cmd := exec.CommandContext(running, "sh", "-c", string(c))
	cmd.SysProcAttr = ownProcessGroup()
	cmd.Cancel = func() error { return nil }
	cmd.WaitDelay = patience
	output, stderr, err := createOutputFiles()
	if err != nil {
		return err
	}
	defer output.Close()
	defer stderr.Close()
	cmd.Stdout, cmd.Stderr = output, stderr
	begun(string(c))
	if err := cmd.Start(); err != nil {
		return err
	}
	defer context.AfterFunc(ctx, cancel)()
	err = cmd.Wait()
	switch {
	case err == nil, errors.Is(err, context.Canceled): // the command finished without being killed
		return nil
	case ctx.Err() != nil && cmd.ProcessState != nil && cmd.ProcessState.ExitCode() < 0:
		killGroup(cmd.Process.Pid)
		return fmt.Errorf("it was still running %v after the end of publishing and was killed; what it would have restored may still be down", patience)
	}
	lines := readLastLines(stderr)
	if len(lines) == 0 {
		lines = readLastLines(output)
	}
	return withOutput(err, lines)
}

// createOutputFiles creates files for a command's stdout and stderr. Pipes would not do: a program that the command
// leaves running, such as a restarted server, keeps them open and would die once nobody reads them.
func createOutputFiles() (output, stderr *os.File, err error) {
	for _, f := range []**os.File{&output, &stderr} {
		*f, err = os.CreateTemp("", "comet-chaos-")
		if err != nil {
			return nil, nil, fmt.Errorf("a file for the output: %w", err)
		}
		os.Remove((*f).Name()) // the file remains usable while open
	}
	return output, stderr, nil
}

// readLastLines reads the end of a file.
func readLastLines(f *os.File) []string {
	var t tail
	if size, err := f.Seek(0, io.SeekEnd); err == nil {
		_, _ = io.Copy(&t, io.NewSectionReader(f, max(0, size-tailSize), tailSize)) // unreadable output is left out
	}
	return t.lastLines(briefLines)
}
