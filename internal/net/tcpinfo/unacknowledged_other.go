//go:build !linux

package tcpinfo

func sendQueueLen(uintptr) int { return 0 }
