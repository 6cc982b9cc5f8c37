package main

import "github.com/halleycomet/halley/internal/program/cli"

// guide is what `balancer --help` shows of the command serve. Its common settings also begin the full help and the example file.
var guide = cli.Guide{
	Example: `Try it with balancer demo. To run it in front of two Bayeux servers:
  $ balancer --listen 0.0.0.0:8080 --admin 127.0.0.1:9090 \
      --comets http://10.0.0.1:8080,http://10.0.0.2:8080`,
	Common: []cli.Common{
		{Name: "listen", Brief: "Address for clients, HOST:PORT."},
		{Name: "comets", Brief: "Bayeux servers to use, besides those in gossip."},
		{Name: "gossip", Brief: "Address for gossip; needs HALLEY_CLUSTER_KEY."},
		{Name: "join", Brief: "Gossip addresses of other nodes."},
		{Name: "admin", Brief: "Address of the admin dashboard and /metrics."},
		{Name: "tls-cert", Brief: "Certificate files, to serve TLS."},
		{Name: "tls-key", Brief: "Private keys of the certificates."},
		{Name: "origins", Brief: "Allowed web origins; by default the same host."},
		{Name: "trusted-proxies", Brief: "Networks of proxies in front of the balancer."},
		{Name: "config", Brief: "YAML file; balancer config --example prints one."},
	},
}
