package engine

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
)

const nodeFile = "halley-node"

// claimDir takes a directory for a role, until the result is closed or the process ends.
func claimDir(dir, role string) (_ io.Closer, err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(filepath.Join(dir, nodeFile), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			f.Close()
		}
	}()
	if err := lock(f); err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	text, err := io.ReadAll(io.LimitReader(f, 1024))
	if err != nil {
		return nil, err
	}
	switch owner := strings.TrimSpace(string(text)); owner {
	case role:
		return f, nil
	case "":
		if _, err := f.WriteString(role + "\n"); err != nil {
			return nil, err
		}
		return f, f.Sync()
	default:
		return nil, fmt.Errorf("%s belongs to %q and cannot become %q: start it as before, or give all nodes empty "+
			"directories, which begins a new log and tells clients of the gap", dir, owner, role)
	}
}
