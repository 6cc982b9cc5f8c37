package node

import (
	"cmp"

	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/access"
	"github.com/halleycomet/halley/comet/backend"
)

// addBackend comes before addAccess, whose policy asks the backend too.
func (n *Node) addBackend() error {
	cfg := n.cfg.Backend
	if cfg.URL == "" {
		return cfg.Validate(n.cfg.Server) // a cookie without a URL must not leave the comet open unnoticed
	}
	cfg.Log = n.cfg.Log
	client, err := backend.New(cfg, n.cfg.Server)
	if err != nil {
		return err
	}
	n.cfg.Access.Backend = client
	n.AddTask("backend", client.Run)
	n.collectors = append(n.collectors, client.Collectors()...)
	return client.Install(n.server, func(s *comet.Session) string { return access.ClaimsOf(s).Text(cmp.Or(n.cfg.UserClaim, "sub")) })
}
