package cli

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"sync"

	"golang.org/x/net/http/httpproxy"
)

// proxyKey is the key of a *proxies in the context of a command.
type proxyKey struct{}

// proxies chooses the HTTP proxies of one call of a command.
type proxies struct {
	choose func(*url.URL) (*url.URL, error)
	warn   func(string)
	warned sync.Once
}

// withProxies returns a context for [Proxy]. The variables are those that [http.ProxyFromEnvironment] reads.
func withProxies(ctx context.Context, lookupEnv func(string) (string, bool), warn func(string)) context.Context {
	variable := func(name string) string {
		value, _ := lookupEnv(name)
		return value
	}
	cfg := httpproxy.Config{
		HTTPProxy:  cmp.Or(variable("HTTP_PROXY"), variable("http_proxy")),
		HTTPSProxy: cmp.Or(variable("HTTPS_PROXY"), variable("https_proxy")),
		NoProxy:    cmp.Or(variable("NO_PROXY"), variable("no_proxy")),
		CGI:        variable("REQUEST_METHOD") != "",
	}
	return context.WithValue(ctx, proxyKey{}, &proxies{choose: cfg.ProxyFunc(), warn: warn})
}

// Proxy returns the Proxy function for the requests of the command that ctx belongs to. If they carry credentials, it
// warns once before they go to a proxy unencrypted. HTTP_PROXY is often set for a whole machine, and long forgotten.
func Proxy(ctx context.Context, hasCredentials bool) func(*http.Request) (*url.URL, error) {
	p, ok := ctx.Value(proxyKey{}).(*proxies)
	if !ok {
		return http.ProxyFromEnvironment
	}
	return func(request *http.Request) (*url.URL, error) {
		proxy, err := p.choose(request.URL)
		if proxy != nil && hasCredentials && request.URL.Scheme == "http" {
			p.warned.Do(func() {
				p.warn(fmt.Sprintf("sending credentials unencrypted through the proxy %s, which HTTP_PROXY names; to bypass it, add %s to NO_PROXY",
					proxy.Host, request.URL.Hostname()))
			})
		}
		return proxy, err
	}
}
