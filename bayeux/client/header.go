package client

import (
	"maps"
	"net/http"
	"slices"
	"strings"
)

// requestHeader returns Config.Header with the server's cookies, which replace given ones of the same name.
func (c *Client) requestHeader() http.Header {
	header := http.Header{}
	maps.Copy(header, c.cfg.Header)
	kept := c.jar.Cookies(c.site)
	var pairs []string
	for pair := range strings.SplitSeq(strings.Join(header["Cookie"], ";"), ";") {
		pair = strings.TrimSpace(pair)
		replaced := slices.ContainsFunc(kept, func(k *http.Cookie) bool { return strings.HasPrefix(pair, k.Name+"=") })
		if pair != "" && !replaced {
			pairs = append(pairs, pair)
		}
	}
	for _, cookie := range kept {
		pairs = append(pairs, cookie.String())
	}
	if len(pairs) > 0 {
		header.Set("Cookie", strings.Join(pairs, "; "))
	}
	return header
}
