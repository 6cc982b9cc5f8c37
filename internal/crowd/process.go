package crowd

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

// Process reads what /proc tells of a process.
type Process struct{ dir string }

// clockTick is the unit of times in /proc/PID/stat: USER_HZ, which is 100 on every
// architecture that Go runs on.
const clockTick = 10 * time.Millisecond

// Self is this process's id.
func Self() int { return os.Getpid() }

// OpenProcess returns the process with the given ID, or an error if its statistics cannot be read.
func OpenProcess(pid int) (*Process, error) {
	p := &Process{dir: "/proc/" + strconv.Itoa(pid)}
	if _, err := p.CPU(); err != nil {
		return nil, fmt.Errorf("process %d: %w", pid, err)
	}
	if _, err := p.Resident(); err != nil {
		return nil, fmt.Errorf("process %d: %w", pid, err)
	}
	return p, nil
}

// Resident returns the resident memory of the process in bytes.
func (p *Process) Resident() (int64, error) {
	// smaps_rollup is exact, unlike status, whose counters each thread updates only occasionally.
	text, err := os.ReadFile(p.dir + "/smaps_rollup")
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(text)) {
		if rest, ok := strings.CutPrefix(line, "Rss:"); ok {
			kb, err := strconv.ParseInt(strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(rest), "kB")), 10, 64)
			return kb << 10, err
		}
	}
	return 0, fmt.Errorf("%s/smaps_rollup has no Rss line", p.dir)
}

// CPU is the processor time that the process has used, user and system.
func (p *Process) CPU() (time.Duration, error) {
	text, err := os.ReadFile(p.dir + "/stat")
	if err != nil {
		return 0, err
	}
	// The name stands in parentheses and may hold anything; utime and stime are the
	// 12th and 13th field behind it.
	fields := bytes.Fields(text[bytes.LastIndexByte(text, ')')+1:])
	if len(fields) < 13 {
		return 0, fmt.Errorf("%s/stat has only %d fields after the name", p.dir, len(fields))
	}
	var ticks int64
	for _, f := range fields[11:13] {
		n, err := strconv.ParseInt(string(f), 10, 64)
		if err != nil {
			return 0, fmt.Errorf("%s/stat: %w", p.dir, err)
		}
		ticks += n
	}
	return time.Duration(ticks) * clockTick, nil
}
