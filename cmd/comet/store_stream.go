package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"

	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/store/backup"
)

// standardStream is the name of a backup that is standard input or output.
const standardStream = "-"

// isStream reports whether a path leads to something that passes bytes only once, such as a named pipe.
func isStream(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.Mode().IsRegular() && !info.IsDir()
}

// isStandardOutput also knows the other names of that, such as /dev/stdout.
func isStandardOutput(path string, stdout io.Writer) bool {
	return path == standardStream || isSameFile(path, stdout)
}

func isSameFile(path string, w io.Writer) bool {
	f, isFile := w.(*os.File)
	if !isFile {
		return false
	}
	own, noOwn := f.Stat()
	named, noNamed := os.Stat(path)
	return cmp.Or(noOwn, noNamed) == nil && os.SameFile(own, named)
}

// isTerminal tells a terminal from the null device, which schedulers give to their jobs.
func isTerminal(w io.Writer) bool { return cli.IsTerminal(w) && !isSameFile(os.DevNull, w) }

// untilInterrupted returns when ctx ends, also if work waits for the other end of a pipe, which nothing can interrupt. The
// program is about to exit then.
func untilInterrupted[T any](ctx context.Context, work func() (T, error)) (none T, _ error) {
	var result T
	done := make(chan error, 1)
	go func() {
		var err error
		result, err = work()
		done <- err
	}()
	select {
	case err := <-done:
		return result, err
	case <-ctx.Done():
		return none, ctx.Err()
	}
}

// readBackup passes the backup of a name to read, as a stream.
func readBackup[T any](ctx context.Context, name string, stdin io.Reader, read func(io.Reader) (T, error)) (T, error) {
	return untilInterrupted(ctx, func() (result T, err error) {
		in := stdin
		if name == standardStream {
			if f, isFile := stdin.(*os.File); isFile && isTerminal(f) {
				return result, cli.Usagef("a backup cannot be typed; give its file, or a pipe as standard input")
			}
			name = "standard input"
		} else {
			f, err := os.Open(name)
			if err != nil {
				return result, err
			}
			defer f.Close()
			in = f
		}
		if result, err = read(in); err != nil {
			err = fmt.Errorf("%s: %w", name, err)
		}
		return result, err
	})
}

// sendToPipe writes a backup into a named pipe or a device.
func sendToPipe(ctx context.Context, from backup.Source, path string, progress backup.Progress) (backup.Summary, error) {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return backup.Summary{}, err
	}
	summary, err := backup.Send(ctx, from, f, progress)
	return summary, cmp.Or(err, f.Close())
}
