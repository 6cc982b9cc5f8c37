package startup

import (
	"strings"
	"testing"

	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/program/cli"
)

func TestClashingAddresses(t *testing.T) {
	for _, c := range []struct {
		listen, admin, gossip string
		want                  string // "" for none
	}{
		{"127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3", ""},
		{"127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0", ""},
		{"127.0.0.1:1", "", "", ""},
		{"127.0.0.1:1", "127.0.0.1:1", "", "admin: 127.0.0.1:1 is already the address of listen"},
		{"localhost:1", "", "LOCALHOST:1", "gossip: LOCALHOST:1 is already the address of listen"},
		{"127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:2", "gossip: 127.0.0.1:2 is already the address of admin"},
		{"0.0.0.0:1", "127.0.0.1:1", "", "admin: 127.0.0.1:1 is already the address of listen"},
		{"127.0.0.1:1", "", "[::]:1", "gossip: [::]:1 is already the address of listen"},
		{":1", "127.0.0.1:1", "", ""}, // the one address is another
		{":1", ":1", "", "admin: :1 is already the address of listen"},
		{"a:1", "b:1", "", ""},
		{"127.0.0.1:8443", "", "", "tls-listen: 127.0.0.1:8443 is already the address of listen"},
	} {
		s := &Settings{Source: &cli.Settings{}, Cluster: cluster.DefaultConfig(), Name: "a", Listen: c.listen, TLSListen: "127.0.0.1:8443", Admin: c.admin, Gossip: c.gossip}
		r := cli.NewReport(s.Source)
		s.Check(r, cluster.RoleBalancer, "")
		said := ""
		if err := r.Err(); err != nil {
			said = err.Error()
		}
		if (c.want == "" && strings.Contains(said, "already")) || !strings.Contains(said, c.want) || strings.Count(said, "already") > 1 {
			t.Errorf("%+v: said %q", c, said)
		}
	}
}
