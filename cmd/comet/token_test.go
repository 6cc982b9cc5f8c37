package main

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// tokenFor runs the command token, and returns the variable with which the tools use its result.
func tokenFor(t *testing.T, args ...string) []string {
	t.Helper()
	c := finish(t, append([]string{"token"}, args...)...)
	if status := c.wait(); status != 0 {
		t.Fatalf("token %q: got status %d, want 0: %s", args, status, c.stderr)
	}
	return []string{"HALLEY_TOKEN=" + strings.TrimSpace(c.stdout.String())}
}

func TestTokenTriesTheRules(t *testing.T) {
	t.Parallel()
	keySet := fmt.Sprintf(`{"keys":[{"kty":"oct","kid":"k1","k":%q}]}`, base64.RawURLEncoding.EncodeToString([]byte(jwtSecret)))
	audiences := map[string]string{"--jwt-secret-file": "chat", "--jwt-jwks-file": "none"}
	for flag, content := range map[string]string{"--jwt-secret-file": jwtSecret + "\r\n", "--jwt-jwks-file": keySet} {
		t.Run(flag, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				shared := []string{flag, written(t, "key", content), "--jwt-issuer", "us", "--jwt-audience", audiences[flag]}
				rules := written(t, "rules.yaml", `rules: [{channel: "/user/{sub}", allow: [publish], claims: [{name: team, equals: red}]}]`)
				url := "http://" + lone(t, append([]string{"--rules-file", rules}, shared...)...).Listen + "/cometd"
				red, blue := tokenFor(t, append(shared, "--claim", "team=red", "ann")...), tokenFor(t, append(shared, "--claim", "team=blue", "ann")...)
				for _, c := range []struct {
					token   []string
					channel string
					want    int
				}{{red, "/user/ann", 0}, {red, "/user/bob", 1}, {blue, "/user/ann", 1}} {
					pub := start(t, c.token, nil, "pub", "--timeout", patience.String(), url, c.channel, "1")
					if got := pub.wait(); got != c.want {
						t.Errorf("%s: got status %d, want %d: %s", c.channel, got, c.want, pub.stderr)
					}
				}
			})
		})
	}
}

func TestTokenReadsTheCometsFile(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		settings := "timeout: 30s\nuser-claim: ''\njwt-issuer: us\njwt-audience: [chat]\njwt-secret-file: " + written(t, "key", jwtSecret) + "\n"
		file := written(t, "comet.yaml", settings)
		url := "http://" + lone(t, "--config", file, "--rules-file", testenv.OpenRules(t)).Listen + "/cometd"
		for flags, want := range map[string]int{"ann": 0, "--jwt-issuer=them ann": 1} {
			token := tokenFor(t, append([]string{"--config", file}, strings.Fields(flags)...)...)
			if pub := start(t, token, nil, "pub", url, "/a", "1"); pub.wait() != want {
				t.Errorf("%s: got status %d, want %d: %s", flags, pub.status, want, pub.stderr)
			}
		}
		misspelt := finish(t, "token", "--config", written(t, "comet.yaml", settings+"jwt-algorthm: [HS512]\n"), "ann")
		if got := misspelt.stderr.String(); misspelt.status == 0 || !strings.Contains(got, "did you mean jwt-algorithms?") {
			t.Errorf("with a misspelt setting, got status %d: %s", misspelt.status, got)
		}
		beside := start(t, []string{"HALLEY_CONFIG=" + written(t, "balancer.yaml", "hold: 1s\n")}, nil, "token", "--jwt-secret-file", written(t, "key", jwtSecret), "ann")
		if beside.wait() != 0 {
			t.Errorf("beside another program's HALLEY_CONFIG: %s", beside.stderr)
		}
	})
}

func TestTokenHasItsClaims(t *testing.T) {
	t.Parallel()
	variable := tokenFor(t, "--jwt-secret-file", written(t, "key", jwtSecret), "--user-claim", "mail", "--claim", `roles=["a"]`, "--claim", "q=a=b", "17")
	claims := jwt.MapClaims{}
	if _, _, err := jwt.NewParser().ParseUnverified(strings.TrimPrefix(variable[0], "HALLEY_TOKEN="), claims); err != nil {
		t.Fatal(err)
	}
	issued, _ := claims.GetIssuedAt()
	expires, _ := claims.GetExpirationTime()
	got := fmt.Sprintf("%q %q %q %v", claims["mail"], claims["roles"], claims["q"], expires.Sub(issued.Time))
	if want := fmt.Sprintf(`"17" ["a"] "a=b" %v`, 15*time.Minute); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestTokenExplainsBadInput(t *testing.T) {
	t.Parallel()
	secret := "--jwt-secret-file=" + written(t, "key", jwtSecret)
	publicKeys := written(t, "keys", `{"keys":[{"kty":"OKP","crv":"Ed25519","x":"`+strings.Repeat("A", 43)+`"}]}`)
	for want, args := range map[string][]string{
		"give either":            {"ann"},
		"not between 1s and 24h": {secret, "--expires-in", "25h", "ann"},
		"not like NAME=VALUE":    {secret, "--claim", "admin", "ann"},
		"set by --expires-in":    {secret, "--claim", "exp=9999999999", "ann"},
		"set by the argument":    {secret, "--claim", "sub=bob", "ann"},
		"name is empty":          {secret, ""},
		"too short":              {"--jwt-secret-file", written(t, "short", "abc"), "ann"},
		"only public keys":       {"--jwt-jwks-file", publicKeys, "ann"},
		"with a local file":      {"--jwt-jwks-file", "https://127.0.0.1:1/keys", "ann"},
	} {
		c := finish(t, append([]string{"token"}, args...)...)
		if c.wait() == 0 || c.stdout.String() != "" || !strings.Contains(c.stderr.String(), want) {
			t.Errorf("%q: got %q and %q, want only an error with %q", args, c.stdout, c.stderr, want)
		}
	}
}
