package chaos

import (
	"errors"
	"strings"
)

// tail keeps the end of what a command writes.
type tail struct{ text []byte }

const tailSize = 4000

// An error quotes this many lines. The last line alone often just points to the help, and Node prints an error's fields
// and its own version after the cause.
const (
	briefLines = 2
	crashLines = 12
)

func (t *tail) Write(p []byte) (int, error) {
	t.text = append(t.text, p...)
	if over := len(t.text) - tailSize; over > 0 {
		t.text = append(t.text[:0], t.text[over:]...)
	}
	return len(p), nil
}

// lastLines leaves out blank lines, and the stack frames of Node and Java.
func (t *tail) lastLines(n int) []string {
	var lines []string
	for line := range strings.Lines(string(t.text)) {
		isStackFrame := strings.HasPrefix(line, "    at ") || strings.HasPrefix(line, "\tat ")
		line = strings.TrimSpace(line)
		if line != "" && !isStackFrame {
			lines = append(lines, line)
		}
	}
	return lines[max(0, len(lines)-n):]
}

// outputError is an error that quotes a command.
type outputError struct {
	cause  error
	output string
}

func (e outputError) Error() string { return e.cause.Error() + ": " + e.output }
func (e outputError) Unwrap() error { return e.cause }

// withOutput adds a command's lines, if there are any, to an error.
func withOutput(err error, lines []string) error {
	if len(lines) == 0 {
		return err
	}
	return outputError{err, strings.Join(lines, " / ")}
}

// errorText prepares an error for the report. Short secrets are hidden only in the output that it quotes.
func (r *run) errorText(err error) string {
	text := err.Error()
	if quoting, ok := errors.AsType[outputError](err); ok {
		hidden := outputError{quoting.cause, r.cfg.Fields.Hide(quoting.output)}
		text = strings.Replace(text, quoting.Error(), hidden.Error(), 1)
	}
	return r.withoutSecrets(text)
}
