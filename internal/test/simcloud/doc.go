// Package simcloud runs a whole cloud in the virtual time of testing/synctest: real balancers, real comets with their
// gossip and Oort links, and real Bayeux clients, all with their default settings, each on a host of a [memnet.Network].
// A minute takes about a tenth of a second.
//
//	simcloud.Test(t, func(c *simcloud.Cloud) {
//		comets := c.AddComets(3)
//		c.AddBalancer()
//		c.AddClients(6, "/chat")
//		comets[0].Kill() // or Stop, Freeze, Swallow, Port(simcloud.GossipPort).Swallow ...
//		c.Settle()
//		c.CheckDelivery("/chat")
//	})
//
// Use time.Sleep to let time pass, and [Cloud.Until] to wait for a condition. At the end, everything is stopped and the
// consistency checks of all parts run, also of those that were killed. A goroutine that is left fails the test. A test
// that has failed prints the end of the cloud's log.
//
// By default, only the basic tests of each feature run. The others call testenv.LongSimulation, and need
// HALLEY_TEST_SIMULATIONS=on.
//
// # Durable channels
//
// Comets with the option [Durable] share [Cloud.Store], which is in memory and has faults of its own, as has each comet's
// way to it. [Cloud.Publish] keeps a [Ledger], which can check the promise at any moment.
//
// # Seeds
//
// The seed decides the network's latency and [Cloud.Rand]. It is 1, unless HALLEY_SEED is another number or "random".
// Every test logs its seed. The order of goroutines and the product's own random choices do not follow the seed, so
// repeat a failed test with -count as well.
//
// # What needs real sockets
//
// There is no epoll and no TCP_INFO. The balancer has no fast path and reads no PROXY header, and closes a WebSocket with
// 1012 where it would have moved it. Comets park no connections. Hang-ups of waiting clients are noticed on Linux only.
// A frozen process's timers keep running, so freezing a balancer is not like stopping it.
//
// Package testenv says what to look for if a test hangs.
package simcloud
