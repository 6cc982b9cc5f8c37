// Package memnet is a network in memory, for tests in the virtual time of testing/synctest. It also works in real time.
//
//	network := memnet.New(time.Millisecond)
//	a, b := network.Host("a"), network.Host("b")
//	ln, err := a.Listen(":80")
//	conn, err := b.DialContext(ctx, "tcp", "a:80")
//	a.With(b).Swallow()
//
// A [Host] has a name and an IPv4 address. Its connections behave like TCP on Linux: they are buffered, and have
// deadlines, half-close and reset. Errors are a *net.OpError around what the kernel would report. Its packets behave
// like UDP.
//
// # Faults
//
// A fault applies to a [Scope]: all traffic of a host, or only that with one other host, or only that of one port.
//
//	              dials              open connections      packets
//	Cut           -                  reset, once           -
//	Refuse        ECONNREFUSED       go on                 lost
//	Swallow       hang               stall                 lost
//	Freeze        to it: accepted    stall                 to it: queued
//	Host.Kill     ECONNREFUSED       closed by the host    lost
//
// What has stalled or was queued arrives after Heal.
//
// # What is not modelled
//
// The timers of a frozen host's programs keep running. A stalled connection never times out by itself, since there is
// no keep-alive. There are no file descriptors, so nothing can wait in epoll or read TCP_INFO.
//
// # Goroutines and locks
//
// There are no goroutines, only timers. One mutex guards a whole network, and nothing waits while holding it.
package memnet
