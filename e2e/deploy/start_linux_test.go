//go:build e2e

package deploy

import (
	"net/http"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

func TestChartStarts(t *testing.T) {
	t.Parallel()
	c := installChart(t, smallest)
	c.awaitCloud()
	proc.Until(t, proc.Patience, "a backend to publish on a durable channel", func() error {
		_, err := c.request(http.MethodPost, "http://"+nodeIP+"/halley/v1/publish", c.keys["HALLEY_API_TOKEN"], `{"channel":"/chaos/a","data":1}`)
		return err
	})
	for _, p := range c.pods {
		_, err := c.request(http.MethodGet, "http://"+p.addr("admin")+"/metrics", c.keys["HALLEY_METRICS_TOKEN"], "")
		must(t, err)
	}
}
