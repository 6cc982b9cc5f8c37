//go:build !unix

package chaos

import "syscall"

// Process groups are used only on Unix.

func ownProcessGroup() *syscall.SysProcAttr { return nil }
func killGroup(int)                         {}
