package main

import (
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// onTerminal returns what f writes to a pseudo-terminal, which must fit into its buffer.
func onTerminal(t *testing.T, f func(screen io.Writer)) string {
	t.Helper()
	other, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Skipf("skipped: needs a pseudo terminal (%v)", err)
	}
	defer other.Close()
	var screen *os.File
	number, err := unix.IoctlGetInt(int(other.Fd()), unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(int(other.Fd()), unix.TIOCSPTLCK, 0)
	}
	if err == nil {
		screen, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
	}
	if err != nil {
		t.Skipf("skipped: needs a pseudo terminal (%v)", err)
	}
	f(screen)
	screen.Close()
	shown, _ := io.ReadAll(other) // a terminal ends with an error
	return string(shown)
}

func TestStoreProgressIsShownOnlyOnATerminal(t *testing.T) {
	t.Parallel()
	args := []string{"store-check", "../../internal/store/backup/testdata/format1.backup"}
	shown := onTerminal(t, func(screen io.Writer) {
		call := cli.Call{Args: args, Stdout: screen, Stderr: screen, LookupEnv: func(string) (string, bool) { return "", false }}
		program(nil).Run(testenv.Context(t), call)
	})
	if want := clearLine + "checking: 0 %" + clearLine + "log:"; !strings.HasPrefix(shown, want) {
		t.Errorf("the terminal got %q, want %q first", shown, want)
	}
	if c := finish(t, args...); c.wait() != cli.ExitDone || c.stderr.String() != "" {
		t.Errorf("without a terminal, got the status %d and %q, want success and no progress", c.wait(), c.stderr)
	}
}
