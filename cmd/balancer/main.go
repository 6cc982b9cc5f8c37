// Command balancer is a load balancer with sticky sessions for Bayeux servers.
//
//	balancer [serve]  --listen ADDR ...   run a balancer; see balancer serve --help for its settings
//	balancer demo                         run a balancer and comets in one process, with a page to try them
//	balancer status                       show the comets of a running balancer
//	balancer page                         print the URL of its admin dashboard
//	balancer drain COMET                  move a comet's clients to others
//	balancer undrain COMET                undo that
//	balancer rebalance                    move clients from busier servers to less loaded ones
//	balancer config --check FILE          report all mistakes in a configuration
//	balancer config --example             print a configuration with every setting
//	balancer version                      print the version
//
// # serve
//
// The balancer needs comets that gossip (--gossip, --join) or a list of comets (--comets). SIGTERM
// stops it gracefully: it accepts no more connections, closes WebSockets with 1001, answers the polls
// that are held, and exits with status 0. Sessions survive, and their clients return through another
// balancer, or through this one after a restart. A second SIGTERM stops it immediately.
//
// With --handover-socket it takes over the listening sockets of the balancer that runs there, which
// then stops. If STATE_DIRECTORY is set, drains and learnt sessions also outlast other restarts. See
// docs/reference/balancer-restarts.md.
//
// The lines of --port-file are like the fields of the log line "listening": listen, tls-listen, admin
// and gossip, without those that are not in use.
//
// # Exit status
//
// 0 success, 1 failure, 2 invalid arguments or settings.
package main

import (
	"os"

	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/program/startup"
)

func main() { os.Exit(program().Main()) }

// program returns the command line of the program.
func program() *cli.Program {
	return &cli.Program{
		Name:    "balancer",
		Brief:   "A load balancer with sticky sessions for Bayeux servers.",
		Default: "serve",
		Commands: []cli.Command{
			serveCommand(),
			demoCommand(),
			statusCommand(),
			pageCommand(),
			drainCommand(),
			undrainCommand(),
			rebalanceCommand(),
		},
		Sister: startup.Comet.Sister(),
	}
}
