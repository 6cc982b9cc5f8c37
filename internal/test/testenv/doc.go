// Package testenv gives tests their surroundings. [Run] is the entry into virtual time, with a network in memory, and
// most tests use it. [Listen], [Dial], [Serve] and [Client] use that network, or real sockets outside of Run. [Until]
// waits for a condition, [Need] says which outside tools a test needs, and [Main] runs tests side by side with a check
// for leaked goroutines.
//
// A test is parallel unless it counts or changes what belongs to the whole process (allocations, goroutines,
// descriptors, variables, signals).
//
// # Real time
//
// Real sockets are for tests of the kernel, an event loop or a process. Such a test waits for conditions, and lifts the
// timeouts that it does not test. If it depends on a real timeout all the same, it calls [NeedRealTime]. Tight
// limits on memory are asserted behind the build tag bounds, and those on real time behind bounds and full, by tests
// with Bound in their names.
//
// The tests also pass on macOS, which has no epoll and only one IPv4 address on loopback. A test of something that
// only Linux has calls [NeedLinux]. [LoopbackIP] and [SocketPath] give addresses that work everywhere.
//
// # If a test hangs in virtual time
//
// The clock advances only while every goroutine of the test waits for a timer, a channel, a sync.Cond or a WaitGroup.
// Run the test with -timeout, and look for a goroutine in the bubble whose state lacks the word "durable". It waits for
// a real socket, or for a mutex whose holder sleeps, or it is in a loop that never waits.
//
// # Variables of the environment
//
//	HALLEY_REQUIRE=node,java,...  A test that lacks one of these tools fails instead of being skipped.
//	HALLEY_TEST_THOROUGH=on       See [NeedRealTime], [Rounds] and [AllowSockets], and proc.Repeats in e2e.
//	HALLEY_TEST_SIMULATIONS=on    See [LongSimulation].
//	HALLEY_STRICT=1               Bounds are asserted as written. Otherwise they are four times as wide.
package testenv
