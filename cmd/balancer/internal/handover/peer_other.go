//go:build !linux

package handover

import "net"

// checkPeerUser relies on the mode of the socket file.
func checkPeerUser(*net.UnixConn) error { return nil }
