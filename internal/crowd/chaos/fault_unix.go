//go:build unix

package chaos

import "syscall"

// ownProcessGroup puts a command in its own process group, so that it does not get the terminal's Ctrl-C. An
// interrupted run must still undo its faults, which may require the command to finish.
func ownProcessGroup() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

// killGroup kills the process group of a command that was started with ownProcessGroup.
func killGroup(leader int) { _ = syscall.Kill(-leader, syscall.SIGKILL) } // there may be nothing left

// terminateGroup asks such a group to end.
func terminateGroup(leader int) { _ = syscall.Kill(-leader, syscall.SIGTERM) } // There may be nothing left.
