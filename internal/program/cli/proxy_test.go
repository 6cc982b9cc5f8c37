package cli

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// The warning advises NO_PROXY, so that must work. Most other tools read the variables in lower case.
func TestProxyFollowsTheEnvironment(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		environment, url string
		isProxied, warns bool
	}{
		{"", "http://comet.example", false, false},
		{"HTTP_PROXY=proxy.example:3128", "http://comet.example", true, true},
		{"http_proxy=proxy.example:3128", "http://comet.example", true, true},
		{"https_proxy=proxy.example:3128", "https://comet.example", true, false},
		{"HTTP_PROXY=proxy.example:3128 NO_PROXY=comet.example", "http://comet.example", false, false},
		{"HTTP_PROXY=proxy.example:3128 no_proxy=comet.example", "http://comet.example", false, false},
	} {
		variables := map[string]string{}
		for variable := range strings.FieldsSeq(c.environment) {
			name, value, _ := strings.Cut(variable, "=")
			variables[name] = value
		}
		lookup := func(name string) (string, bool) { return variables[name], variables[name] != "" }
		warned := false
		ctx := withProxies(t.Context(), lookup, func(string) { warned = true })
		proxy, err := Proxy(ctx, true)(httptest.NewRequestWithContext(ctx, http.MethodGet, c.url, nil))
		if err != nil || (proxy != nil) != c.isProxied || warned != c.warns {
			t.Errorf("%+v: got the proxy %v, a warning: %v, and the error %v", c, proxy, warned, err)
		}
	}
}
