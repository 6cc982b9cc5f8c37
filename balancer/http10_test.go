package balancer

import (
	"bufio"
	"crypto/tls"
	"io"
	"strings"
	"testing"
)

// curl --http1.0 offers nothing else.
func TestALPNOffersOnlyHTTP10(t *testing.T) {
	t.Parallel()
	s := overTLS(t, quick(), newFakeComet(t, "a", ok))
	conn := s.open(func(c *tls.Config) { c.NextProtos = []string{"http/1.0"} })
	io.WriteString(conn, strings.Replace(rawRequest(publish("1", "x")), "HTTP/1.1", "HTTP/1.0", 1))
	if res, _ := httpAnswer(t, bufio.NewReader(conn)); res.StatusCode != 200 {
		t.Errorf("status %d", res.StatusCode)
	}
}
