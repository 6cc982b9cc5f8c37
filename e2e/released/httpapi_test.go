//go:build e2e

package released

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/wire"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// Each route of the HTTP API succeeds, and responds with the fields that it had.
func TestHTTPAPI(t *testing.T) {
	t.Parallel()
	c := newClusterWithAPI(t)
	secret := strings.Repeat("s", 32)
	comet := launch(t, c, current(t), "comet", "serve", append(storeFlags("--store-dir", t.TempDir()),
		"--name", "a", "--presence-channels", "/rooms/*", "--jwt-secret-file", c.File("secret", secret), "--max-interval", "10m",
		"--rules-file", testenv.OpenRules(t))...)
	logIn(t, comet, signToken(secret, "ann")).MustSubscribe("/rooms/1")

	const message = `{"channel":"/durable/a","data":1}`
	rs := newResponses(t)
	for _, step := range []struct{ method, path, body, until string }{
		{"POST", "publish", message, ""},
		{"POST", "publish", "[" + message + "]", ""},
		{"GET", "history?channel=/durable/a&limit=10", "", "position"},
		{"GET", "history?channel=/durable/a&last=1", "", "position"},
		{"GET", "presence?channel=/rooms/1", "", "ann"},
		{"GET", "users/ann", "", "/rooms/1"},
		{"DELETE", "users/ann/subscriptions?channel=/rooms/1", "", ""},
	} {
		rs.record("comet", comet.apiRequest(step.method, step.path, step.body), step.until)
	}
	logIn(t, comet, signToken(secret, "bob"))
	rs.record("comet", comet.apiRequest("DELETE", "users/bob?reconnect=true", ""))
	rs.record("comet", comet.apiRequest("GET", "users/bob", ""), `"recent":[{`)
	rs.check("httpapi.txt")
}

func newClusterWithAPI(t *testing.T) *cloud.Cloud {
	c := cloud.New(t)
	c.APIToken = apiToken
	return c
}

// logIn opens a session with a token.
func logIn(t *testing.T, comet *server, token string) *wire.Client {
	t.Helper()
	client := wire.New(t, comet.url())
	response, err := client.Post(t.Context(), fmt.Sprintf(
		`[{"channel":"/meta/handshake","version":"1.0","supportedConnectionTypes":["long-polling"],"ext":{"token":%q}}]`, token))
	must(t, err)
	if len(response.Messages) != 1 || !response.Messages[0].Successful {
		t.Fatalf("handshake: got %s, want a successful reply", response.Body)
	}
	client.ClientID = response.Messages[0].ClientID
	client.MustConnect()
	return client
}

// signToken returns a JSON Web Token for a user.
func signToken(secret, user string) string {
	encode := base64.RawURLEncoding.EncodeToString
	claims := fmt.Appendf(nil, `{"sub":%q,"exp":%d}`, user, time.Now().Add(time.Hour).Unix())
	signed := encode([]byte(`{"alg":"HS256","typ":"JWT"}`)) + "." + encode(claims)
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(signed))
	return signed + "." + encode(mac.Sum(nil))
}
