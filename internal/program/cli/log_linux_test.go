package cli

import (
	"bufio"
	"fmt"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// terminal opens a pseudo-terminal and returns both ends.
func terminal(t *testing.T) (screen *os.File, shown *bufio.Reader) {
	t.Helper()
	other, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Skipf("skipped: needs a pseudo terminal (%v)", err)
	}
	t.Cleanup(func() { other.Close() })
	fd := int(other.Fd())
	number, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0)
	}
	if err == nil {
		screen, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
	}
	if err != nil {
		t.Skipf("skipped: needs a pseudo terminal (%v)", err)
	}
	t.Cleanup(func() { screen.Close() })
	return screen, bufio.NewReader(other)
}

// On a terminal, the log is plain text without colours.
func TestLogOnATerminal(t *testing.T) {
	screen, shown := terminal(t)
	for format, want := range map[LogFormat]string{LogAuto: " INFO  up\r\n", LogJSON: `"msg":"up"}` + "\r\n"} {
		log, _ := NewLoggerAt(screen, LogInfo, format)
		log.Info("up")
		if line, err := shown.ReadString('\n'); err != nil || !strings.HasSuffix(line, want) || strings.Contains(line, "\x1b") {
			t.Errorf("%s: %q, %v", format, line, err)
		}
	}
}
