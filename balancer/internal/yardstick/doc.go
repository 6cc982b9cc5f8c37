// Package yardstick has only tests. They run small sites twice in virtual time: behind the whole balancer, and behind a model of
// HAProxy. Leaving a failing server too late locks users out, and leaving it too soon costs logins and sessions. So the tests compare
// both: how long users wait for a session or a page, and who loses a login or a session.
//
// A site (site_test.go) has a few servers, of which some suffer a fault, and a dozen users with one kind of client. A world
// (world_test.go) is one run of a site behind one proxy. compare_test.go finds the harms that users meet behind only one of the two.
// The balancer may cause a harm only by an exception (exceptions_test.go), which names the section of the manual that states it.
// About a tenth of the seeded sites need one, and a ceiling limits how many each exception may excuse.
//
//	go test ./balancer/internal/yardstick                                     the named sites
//	.ci/run yardstick                                                         800 seeded sites
//	go test ./balancer/internal/yardstick -v -run Seeded -first 31 -sites 1   one of them, with what its users have met
//
// To add a fault, describe it in fault_test.go. To add a kind of client, describe it in client_test.go. If the existing fields cannot
// say what it does, add one, and read it in server_test.go or user_test.go. For a fault, also tell fault.fails whether checks
// notice it. Then add it to the choices in drawSite, which changes the site that each seed stands for.
//
// The sites have no comets, no drains and no TLS, and virtual time bypasses the fast path. No client imitates Faye's simultaneous
// upgrade and handshake.
package yardstick
