package node

import "github.com/halleycomet/halley/comet/api"

// API returns the HTTP API, or nil without [Config.APIToken]. The node's server serves it already; this is for a further
// port.
func (n *Node) API() *api.API { return n.api }

func (n *Node) addAPI() (err error) {
	if n.cfg.APIToken == "" {
		return nil
	}
	n.api, err = api.New(api.Config{Token: n.cfg.APIToken, Users: n.seti, Presence: n.presence, Log: n.cfg.Log}, n.server)
	if err != nil {
		return err
	}
	n.api.Install()
	n.collectors = append(n.collectors, n.api.Collector())
	return nil
}
