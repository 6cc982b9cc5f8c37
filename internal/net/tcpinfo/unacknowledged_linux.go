package tcpinfo

import "golang.org/x/sys/unix"

func sendQueueLen(fd uintptr) int {
	n, err := unix.IoctlGetUint32(int(fd), unix.SIOCOUTQ)
	if err != nil {
		return 0
	}
	return int(n)
}
