package main

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/halleycomet/halley/internal/test/testenv"
)

const apiToken = "an-api-token-of-32-characters-.."

func TestPubThroughTheAPI(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		withToken := []string{"HALLEY_API_TOKEN=" + apiToken}
		server := &served{Listen: testenv.Addr(t), Admin: testenv.Addr(t)}
		server.command = start(t, withToken, nil, "serve", "--listen", server.Listen, "--admin", server.Admin,
			"--rules-file", written(t, "rules.yaml", "rules: [{channel: /news, allow: [subscribe], who: anyone}]"))
		server.says(server.stderr, `"msg":"listening"`)
		url := "http://" + server.Listen + "/cometd"
		sub := start(t, nil, nil, "sub", url, "/news")
		server.subscribed("/news")
		for _, c := range []struct {
			env, args []string
			status    int
		}{
			{withToken, []string{"pub", url, "/news", "1"}, 1},
			{nil, []string{"pub", "--api", url, "/news", "2"}, 2},
			{withToken, []string{"pub", "--api", url, "/news", `{"n":3}`}, 0},
		} {
			if pub := start(t, c.env, nil, c.args...); pub.wait() != c.status {
				t.Errorf("%q: got status %d, want %d: %s", c.args, pub.status, c.status, pub.stderr)
			}
		}
		sub.says(sub.stdout, "\n")
		if got, want := sub.stdout.String(), `/news {"n":3}`+"\n"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestToolsReachAUser(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		const name = "a \"b\"/..\n日本"
		withToken := []string{"HALLEY_API_TOKEN=" + apiToken}
		server := &served{Listen: testenv.Addr(t), Admin: testenv.Addr(t)}
		server.command = start(t, []string{"HALLEY_API_TOKEN_FILE=" + written(t, "tokens", strings.Repeat("n", 32)+","+apiToken+"\n")}, nil,
			"serve", "--listen", server.Listen, "--admin", server.Admin, "--drain-timeout", "5s", "--log-level", "debug",
			"--jwt-secret-file", written(t, "secret", jwtSecret), "--rules-file", testenv.OpenRules(t))
		server.says(server.stderr, `"msg":"listening"`)
		url := "http://" + server.Listen + "/cometd"
		token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{"sub": name, "exp": time.Now().Add(time.Hour).Unix()}).SignedString([]byte(jwtSecret))
		if err != nil {
			t.Fatal(err)
		}
		withJWT := []string{"HALLEY_TOKEN=" + token}
		sub := start(t, withJWT, nil, "sub", url, "/a")
		server.subscribed("/a")
		other := testenv.Serve(t, http.RedirectHandler(url, http.StatusTemporaryRedirect)).URL

		for _, c := range []struct {
			env, args []string
			status    int
			says      string
		}{
			{withToken, []string{"user", url, name}, 0, `"address": "127.0.0.1"`},
			{withToken, []string{"user", url, ".."}, 0, `"count": 0`},
			{nil, []string{"user", url, name}, 2, "set HALLEY_API_TOKEN"},
			{withToken, []string{"user", server.Listen, name}, 2, "is not a URL"},
			{withToken, []string{"user", other, name}, 1, "307, and not from the API"},
			{[]string{"HALLEY_API_TOKEN=wrong"}, []string{"user", url, name}, 1, "401"},
			{append(withJWT, withToken...), []string{"pub", "--user=", url, "/a", "1"}, 1, "user must be"},
			{withToken, []string{"pub", "--user", "bob", url, "/a", "2"}, 0, ""},
			{withToken, []string{"pub", "--user", name, url, "/a", `"private"`}, 0, ""},
			{withToken, []string{"config", "--example"}, 0, "HALLEY_API_TOKEN"},
			{[]string{"HALLEY_API_TOKEN=" + apiToken + ",short"}, []string{"serve"}, 2, "shorter than 32"},
		} {
			got := start(t, c.env, nil, c.args...)
			status := got.wait()
			if said := got.stdout.String() + got.stderr.String(); status != c.status || !strings.Contains(said, c.says) || strings.Contains(said, apiToken) {
				t.Errorf("%q: status %d, says %s", c.args, status, said)
			}
		}
		sub.says(sub.stdout, "private")
		if got := sub.stdout.String(); got != "/a \"private\"\n" {
			t.Errorf("the user got %q", got)
		}
		if strings.Contains(server.stderr.String(), apiToken) {
			t.Error("the log has the token")
		}
	})
}
