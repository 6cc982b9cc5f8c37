//go:build !unix

package chaos

import (
	"os"
	"syscall"
)

// Process groups are used only on Unix.

func ownProcessGroup() *syscall.SysProcAttr { return nil }

func killGroup(leader int) {
	if p, err := os.FindProcess(leader); err == nil {
		_ = p.Kill() // It may have ended.
	}
}

func terminateGroup(leader int) { killGroup(leader) }
