package main

import (
	"net/http"
	"strings"
	"testing"
)

// behindLogin puts a comet behind a login that holds there alone. Clients without it get the status.
func behindLogin(t *testing.T, server *served, status int) string {
	return filtered(t, server, func(w http.ResponseWriter, r *http.Request) bool {
		switch {
		case r.URL.Path == "/login" && r.PostFormValue("password") == "right":
			w.Header().Set("Set-Cookie", "session="+server.Tag)
		case r.URL.Path == "/login":
			w.WriteHeader(http.StatusUnauthorized)
		case strings.Contains(r.Header.Get("Cookie"), "session="+server.Tag):
			return true
		default:
			http.Redirect(w, r, "/login.html", status)
		}
		return false
	})
}

func TestDenialsNameTheirCure(t *testing.T) {
	t.Parallel()
	server := lone(t)
	for _, status := range []int{http.StatusFound, http.StatusUnauthorized} {
		address := behindLogin(t, server, status)
		for line, want := range map[string]string{
			"health":                                         "--header 'Cookie: NAME=VALUE' or --login\n",
			"chaos --clients 2":                              "--header 'Cookie: NAME=VALUE' or --login\n",
			"load --clients 2":                               "--header 'Cookie: NAME=VALUE'\n",
			"health --header Cookie:session=hush":            "another server's",
			"health --login /login?hush":                     "log in at /login: HTTP status 401; check the user and password",
			"chaos --clients 2 --login /login password=hush": "log in at /login: HTTP status 401; check the user and password",
			"chaos --login hush":                             "--login: must begin with a path",
			"chaos --login /login --cookies half":            "--cookies: with --login",
		} {
			got := finish(t, append(strings.Fields(line), address)...)
			said := got.stderr.String()
			if got.status == 0 || !strings.Contains(said, want) || strings.Contains(said, "use that URL") || strings.Contains(said, "hush") {
				t.Errorf("%s at %d: status %d: %s", line, status, got.status, said)
			}
		}
	}
}
