//go:build e2e

package resume

import (
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
)

const connectRules = `rules:
  - {channel: /plain/**, allow: [subscribe, publish], who: authenticated}
  - {channel: /rooms/*, allow: [subscribe, publish], who: authenticated, sender: true}
  - {channel: /limited, allow: [publish], who: authenticated, limit: {messages: 1, per: 1h}}
`

// It does not run beside the browsers of other tests, because its client has two seconds to renew a token.
func TestConnectThroughTheBalancer(t *testing.T) {
	c := cloud.New(t)
	c.APIToken = strings.Repeat("t", 40)
	secret := strings.Repeat("s", 40)
	comet := c.Comet("comet", "--jwt-secret-file", c.File("secret", secret), "--jwt-leeway", "1ms", "--anonymous",
		"--rules-file", c.File("rules.yaml", connectRules), "--presence-channels", "/rooms/*",
		"--durable-channels", "/rooms/*", "--store", startStore(t, c))
	b := c.Balancer("balancer")
	b.Covers(comet)
	peer.TryConnect(t, b.URL(), secret, c.APIToken)
}
