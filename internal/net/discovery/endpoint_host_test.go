package discovery

import "testing"

func TestOwnHostAgreesWithTheTLSHandshake(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ url, dnsName, serverName, want string }{
		{"http://10.0.0.1:8080", "", "", "10.0.0.1:8080"},
		{"http://10.0.0.1:8080", "dns.test", "", "10.0.0.1:8080"},
		{"http://10.0.0.1:8080", "", "app.test", "app.test:8080"},
		{"http://10.0.0.1:8080", "", "app.test:8443", "app.test:8443"},
		{"https://10.0.0.1", "", "[::1]", "[::1]:443"},
		{"http://10.0.0.1:8080", "", "a b", "10.0.0.1:8080"},
		{"https://10.0.0.1", "", "", "10.0.0.1:443"},
		{"https://10.0.0.1", "dns.test", "", "dns.test:443"},
		{"https://10.0.0.1", "dns.test", "app.test", "app.test:443"},
		{"https://[fe80::1%eth0]", "", "", "[fe80::1]:443"},
		{"http://[fe80::1%eth0]", "", "", "[fe80::1]:80"},
	} {
		e, err := ParseURL(c.url)
		e.host = c.dnsName
		if got := e.OwnHost(c.serverName); err != nil || got != c.want {
			t.Errorf("%+v: got %q and the error %v", c, got, err)
		}
	}
}
