// Package testenv tells tests what they run on: which outside tools are there,
// how tight a bound may be asserted, and how many clients the machine bears.
// It also gives them ports that nobody else can take ([Port]), waits for them ([Until]), and runs them
// side by side with a check for leaked goroutines ([Main]).
//
// A test is parallel unless it counts or changes what belongs to the whole process (allocations,
// goroutines, descriptors, variables, signals), or depends on how long something really takes. Limits on time and
// memory are asserted behind the build tag bounds, by tests with Bound in their names.
//
// The tests also pass on macOS, which has no epoll and only one IPv4 address on loopback. A test of something that
// only Linux has calls [NeedLinux]. [LoopbackIP] and [SocketPath] give addresses that work everywhere.
//
// Two variables of the environment steer it:
//
//	HALLEY_REQUIRE=node,java,docker,browser,netns,haproxy,nginx,openssl,slowhttptest   what must be present: a test that lacks it fails instead of being skipped
//	HALLEY_STRICT=1                                                      the serial stage: bounds are asserted as written; otherwise four times as wide
//
// The package starts no goroutine that outlives a call, holds no lock but the
// one-time probes' own, and is imported by tests only.
package testenv
