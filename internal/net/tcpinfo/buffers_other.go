//go:build !linux

package tcpinfo

import "time"

// LimitUnsent does nothing on this system.
func LimitUnsent(Socket, int) {}

// LimitReceiveBuffer does nothing on this system.
func LimitReceiveBuffer(Socket, int, time.Duration) {}

// HasDeliveredWithin is false on this system.
func HasDeliveredWithin(Socket, time.Duration) bool { return false }
