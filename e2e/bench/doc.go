// Package bench measures the comet beside other servers, all in one run and by the
// same code, that of `comet load`: docs/reference/performance.md has the figures and how to read them.
//
//	HALLEY_FIGURES=2 go test -tags e2e ./e2e/bench -run 'Figures$' -v -timeout 90m
//
// prints the table as markdown. The number is that of the rounds: in each, every server
// is started afresh, one after the other, and a figure is the median of the rounds.
// HALLEY_FIGURES_CLIENTS is how many clients wait for the rows on memory, 10,000 unless it
// is given. The tag full adds small runs, which show that everything
// works; they assert no figure. FiguresOverTLS instead of Figures$ measures a comet that speaks TLS,
// and FiguresOfChromium what waits in Chromium, at the balancer, other proxies and a comet.
//
// Likewise the balancer's memory, beside HAProxy and nginx (testdata/bench):
//
//	HALLEY_SIDE=1 go test -tags e2e ./e2e/bench -run SideBySide -v -timeout 90m
//
// And their CPU times and latencies, in short windows that alternate:
//
//	HALLEY_COSTS=3 go test -tags e2e ./e2e/bench -run 'TestCosts$' -v -timeout 30m
//	HALLEY_LATENCY=3 go test -tags e2e ./e2e/bench -run 'TestLatency$' -v -timeout 30m
//
// And what subscribers that behave like Halley's browser client cost a comet and a balancer:
//
//	HALLEY_PUSH=5 go test -tags e2e ./e2e/bench -run 'TestPush$' -v -timeout 30m
//
// And what it costs them that a client's next connect confirms its messages, beside the last release:
//
//	HALLEY_CONFIRM=3 go test -tags e2e ./e2e/bench -run 'TestConfirm$' -v
//
// And what a message across a link costs two comets, beside two CometD servers:
//
//	HALLEY_LINK=5 go test -tags e2e ./e2e/bench -run 'TestLink$' -v
//
// And how long clients are away when their server is killed, behind each proxy:
//
//	HALLEY_FAILOVER=3 go test -tags e2e ./e2e/bench -run 'TestFailover$' -v
//
// And the same for thousands of clients, with what their return costs:
//
//	HALLEY_STORM=3 go test -tags e2e ./e2e/bench -run 'TestStorm$' -v -timeout 60m
//
// And what they notice when their comet is stopped, with and without moves of sessions:
//
//	HALLEY_MOVES=3 go test -tags e2e ./e2e/bench -run 'TestMoves$' -v
package bench
