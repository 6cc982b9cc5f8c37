package cli

import (
	"io"

	"github.com/halleycomet/halley/internal/program/escape"
	"github.com/halleycomet/halley/internal/program/redact"
)

// output is the standard output or error of a command. It escapes control characters, also if it is no terminal: a
// pipe or file often ends up on one. A write must not end within a character.
type output struct {
	w       io.Writer
	redacts bool // for errors and the log, which quote settings; data stays as it is
}

func (o output) Write(p []byte) (int, error) {
	text := p
	if o.redacts {
		text = []byte(redact.Text(string(p)))
	}
	if _, err := o.w.Write(escape.Lines(text)); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Sync waits for the queue of a server's log. zap calls it, and so should whoever is about to end the process.
func (o output) Sync() error {
	if queue, ok := o.w.(*logQueue); ok {
		queue.flush()
	}
	return nil
}

// Unescaped returns the stream behind a call's Stdout or Stderr, for the command's own control sequences.
func Unescaped(w io.Writer) io.Writer {
	if o, ok := w.(output); ok {
		return o.w
	}
	return w
}
