package tcpinfo

import (
	"time"

	"golang.org/x/sys/unix"
)

// LimitUnsent makes writes wait while the kernel has that many bytes that it could not send yet. Bytes in flight do not count, so
// a distant peer is not slowed. The value 0 lifts the limit. A failure leaves the socket as it was.
func LimitUnsent(s Socket, size int) {
	_ = s.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, size) })
}

// LimitReceiveBuffer sets the size of the receive buffer, which the kernel then no longer changes, unless the round trip is unknown
// or longer than maxRoundTrip. If the peer may have been offered a larger window already, the buffer only stops growing, because a
// smaller one would drop packets. A failure leaves the socket as it was.
func LimitReceiveBuffer(s Socket, size int, maxRoundTrip time.Duration) {
	_ = s.Control(func(fd uintptr) {
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		switch {
		case err != nil, info.Min_rtt == 0, time.Duration(info.Min_rtt)*time.Microsecond > maxRoundTrip:
		case int(info.Rcv_ssthresh) > size:
			_ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_BUF_LOCK, unix.SOCK_RCVBUF_LOCK) // Linux has this since 5.14.
		default:
			_ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF, size/2) // The kernel doubles it.
		}
	})
}

// HasDeliveredWithin reports whether the kernel has both sent data and had an acknowledgement in that time. A peer that has stopped
// reading still acknowledges probes, and one that is gone is still sent data. The result is false if the kernel does not tell.
func HasDeliveredWithin(s Socket, span time.Duration) (hasDelivered bool) {
	_ = s.Control(func(fd uintptr) {
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		hasDelivered = err == nil && time.Duration(max(info.Last_data_sent, info.Last_ack_recv))*time.Millisecond < span
	})
	return hasDelivered
}
