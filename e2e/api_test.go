//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/tidwall/gjson"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
)

const apiToken = "fedcba9876543210fedcba9876543210"

// callAPI returns the body of an answer, and fails the test unless its status is 200.
func callAPI(t *testing.T, b *cloud.Balancer, method, path, body string) string {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), method, "http://"+b.Listen+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Authorization", "Bearer "+apiToken)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatalf("%s %s: %d %s, %v", method, path, response.StatusCode, answer, err)
	}
	return string(answer)
}

// dataOf waits until a client has n messages on a channel, and returns their data.
func dataOf(t *testing.T, w *wire.Client, channel string, n int) (data []string) {
	t.Helper()
	proc.Until(t, proc.Patience, "the messages have come", func() error {
		data = nil
		for _, m := range w.Received() {
			if m.Channel == channel {
				data = append(data, string(m.Data))
			}
		}
		if len(data) < n {
			return fmt.Errorf("%d of %d", len(data), n)
		}
		return nil
	})
	return data
}

// A backend that knows only the balancer reaches, finds and throws out a user who is on two comets.
func TestAPIReachesAUser(t *testing.T) {
	t.Parallel()
	const name, secret = "a \"b\"/c%2F?\n日本", "a secret of more than thirty-two bytes"
	quoted, _ := json.Marshal(name)
	c := cloud.New(t)
	c.APIToken = apiToken
	flags := []string{"--jwt-secret-file", c.File("secret", secret), "--anonymous", "--drain-timeout", "1s"}
	comets := []*cloud.Comet{c.Comet("a", flags...), c.Comet("b", flags...)}
	b := c.Balancer("balancer")
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{"sub": name, "exp": time.Now().Add(time.Hour).Unix()}).SignedString([]byte(secret))
	if err != nil {
		t.Fatal(err)
	}
	var tabs []*wire.Client
	for _, m := range comets {
		w := wire.New(t, m.URL())
		shake, err := w.Post(t.Context(), `[{"channel":"/meta/handshake","ext":{"token":"`+token+`"}}]`)
		if err != nil || !shake.Messages[0].Successful {
			t.Fatalf("%+v, %v", shake, err)
		}
		w.ClientID = shake.Messages[0].ClientID
		w.Cookie, _, _ = strings.Cut(shake.Header.Get("Set-Cookie"), ";")
		w.Listen()
		tabs = append(tabs, w)
	}
	stranger := wire.New(t, b.URL())
	stranger.MustHandshake()
	stranger.MustSubscribe("/inbox")
	stranger.Listen()

	path := "/halley/v1/users/" + url.PathEscape(name)
	proc.Until(t, proc.Patience, "both sessions are found", func() error {
		found := callAPI(t, b, "GET", path, "")
		if gjson.Get(found, "[count,missing]").Raw != "[2,[]]" || strings.Contains(found, tabs[0].ClientID) {
			return fmt.Errorf("%s", found)
		}
		return nil
	})
	proc.Until(t, proc.Patience, "the comets have told each other of the user", func() error {
		for _, m := range comets {
			if m.Counter("halley_seti_users", `where="remote"`) == 0 {
				return fmt.Errorf("not yet")
			}
		}
		return nil
	})
	callAPI(t, b, "POST", "/halley/v1/publish", fmt.Sprintf(`{"channel":"/inbox","user":%s,"data":%[1]s}`, quoted))
	for _, w := range tabs {
		if got := dataOf(t, w, "/inbox", 1); !slices.Equal(got, []string{string(quoted)}) {
			t.Errorf("the user got %q", got)
		}
	}
	callAPI(t, b, "POST", cloud.Path, `{"channel":"/inbox","data":"as with Faye"}`)
	if got := dataOf(t, stranger, "/inbox", 1); !slices.Equal(got, []string{`"as with Faye"`}) {
		t.Errorf("a subscriber got %q", got)
	}
	for _, want := range []int64{2, 0} {
		if ended := callAPI(t, b, "DELETE", path, ""); gjson.Get(ended, "count").Int() != want {
			t.Errorf("want %d: %s", want, ended)
		}
	}
}

// The comet that takes a backend's requests leaves. No request fails, and each message arrives once at a comet that
// has no API.
func TestAPICallerOutlivesAComet(t *testing.T) {
	t.Parallel()
	for _, discovery := range []string{"gossip", "list"} {
		t.Run(discovery, func(t *testing.T) {
			t.Parallel()
			c := cloud.New(t)
			plain := c.Comet("plain")
			c.APIToken = apiToken
			comets := []*cloud.Comet{c.Comet("a"), c.Comet("b"), plain}
			var b *cloud.Balancer
			if discovery == "gossip" {
				b = c.Balancer("balancer")
			} else {
				b = c.StaticBalancer("balancer", []string{"http://" + comets[0].Listen, "http://" + comets[1].Listen, "http://" + plain.Listen})
			}
			b.Covers(comets...)
			w := wire.New(t, plain.URL())
			w.MustHandshake()
			w.MustSubscribe("/numbers")
			w.Listen()

			var sent []string
			publish := func() {
				sent = append(sent, strconv.Itoa(len(sent)))
				callAPI(t, b, "POST", "/halley/v1/publish", `{"channel":"/numbers","data":`+sent[len(sent)-1]+`}`)
			}
			publish()
			leaves := comets[slices.IndexFunc(comets, func(m *cloud.Comet) bool { return m.Counter("halley_comet_api_requests_total") > 0 })]
			leaves.Signal(syscall.SIGTERM)
			for tick := time.Tick(5 * time.Millisecond); !leaves.Ended(); <-tick {
				publish()
			}
			publish()
			got := dataOf(t, w, "/numbers", len(sent))
			if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(sent))) {
				t.Errorf("sent %d, got %v", len(sent), got)
			}
		})
	}
}
