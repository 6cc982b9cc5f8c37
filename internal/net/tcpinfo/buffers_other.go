//go:build !linux

package tcpinfo

import "time"

// LimitUnsent does nothing on this system.
func LimitUnsent(Socket, int) {}

// LimitReceiveBuffer does nothing on this system.
func LimitReceiveBuffer(Socket, int, time.Duration) (isResized bool) { return false }
