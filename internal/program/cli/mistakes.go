package cli

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/halleycomet/halley/internal/files"
	"github.com/halleycomet/halley/internal/invalid"
)

// position is where a value was given.
type position struct {
	label string // in messages: "--timeout", "HALLEY_TIMEOUT", "halley.yaml:7: timeout"
	line  int    // of the file, 0 for flags and variables
}

// mistake is a bad value and where it was given.
type mistake struct {
	at  position
	bad *invalid.Error
}

func (m *mistake) Error() string { return m.at.label + ": " + m.bad.Err.Error() }
func (m *mistake) Unwrap() error { return m.bad }

// mistakeAt attaches a position and a setting to err. Joined errors that already have a position keep it.
func mistakeAt(at position, setting string, err error) error {
	var errs []error
	for _, one := range invalid.Split(err) {
		if _, known := errors.AsType[*mistake](one); known {
			errs = append(errs, one)
			continue
		}
		for _, bad := range invalid.Of(setting, one) {
			errs = append(errs, &mistake{at, bad})
		}
	}
	return errors.Join(errs...)
}

// mistakes holds all errors in one invocation of a command.
type mistakes struct {
	command string
	err     error
}

// Mistakes returns the mistakes in settings, one per line. For any other error it returns its text.
func Mistakes(err error) []string {
	if err == nil {
		return nil
	}
	var m *mistakes
	if errors.As(err, &m) {
		return m.lines()
	}
	return strings.Split(err.Error(), "\n")
}

// lines are the mistakes: those of the file in the order of its lines, then the others.
func (m *mistakes) lines() (lines []string) {
	all := invalid.Split(m.err)
	slices.SortStableFunc(all, func(a, b error) int { return cmp.Compare(lineOf(a), lineOf(b)) })
	for _, err := range all {
		lines = append(lines, strings.Split(nameNoBreakSpace(err.Error()), "\n")...)
	}
	return lines
}

// nameNoBreakSpace explains the escape sequence that stands for a no-break space in a quoted value.
func nameNoBreakSpace(text string) string {
	for _, space := range files.NoBreakSpaces {
		if escaped := fmt.Sprintf(`\u%04x`, space); strings.Contains(text, escaped) {
			return text + " (" + escaped + " is a no-break space)"
		}
	}
	return text
}

// inFile reports whether there is a single mistake, whose text names the file.
func (m *mistakes) inFile() bool {
	all := invalid.Split(m.err)
	return len(all) == 1 && lineOf(all[0]) < math.MaxInt
}

// lineOf returns the file line of a mistake, or math.MaxInt if it has none.
func lineOf(err error) int {
	if m, ok := errors.AsType[*mistake](err); ok && m.at.line > 0 {
		return m.at.line
	}
	return math.MaxInt
}

// Error lists the mistakes, one per line.
func (m *mistakes) Error() string {
	lines := m.lines()
	if len(lines) == 1 {
		return lines[0]
	}
	return fmt.Sprintf("%d mistakes:\n  %s", len(lines), strings.Join(lines, "\n  "))
}

func (m *mistakes) Unwrap() error { return m.err }

// usageError ends a program with ExitUsage.
type usageError struct {
	text    string
	command string // "" if the command name itself is wrong
}

func (e *usageError) Error() string { return e.text }

// Usagef returns an error for invalid arguments. The program exits with status 2.
func Usagef(format string, args ...any) error {
	return &usageError{text: fmt.Sprintf(format, args...)}
}

// closestName returns the name that is most like word, or "" if none is close.
func closestName(word string, names []string) string {
	best, limit := "", min(2, (len(word)+1)/2)
	for _, name := range names {
		if d := editDistance(word, name); d <= limit {
			best, limit = name, d-1
		}
	}
	return best
}

// editDistance counts the letters to insert, remove or change to turn a into b.
func editDistance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			change := diagonal
			if a[i] != b[j] {
				change++
			}
			diagonal = row[j+1]
			row[j+1] = min(change, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
