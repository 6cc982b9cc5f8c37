//go:build e2e

package pages

import (
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

// onCall is the cluster that docs/reference/troubleshooting.md describes: a balancer, the comet a, and the dead comet b.
type onCall struct {
	*application
	comet  *proc.Process
	client *http.Client
}

const onCallSecret = "a-secret-of-at-least-32-characters"

// Each command of the page's three questions prints what the page shows.
func TestTroubleshootingQuestions(t *testing.T) {
	t.Parallel()
	c := startOnCall(t)
	c.prints(c.blocks("## Which server is sick?")[0])

	ann := "HALLEY_TOKEN=" + c.token("ann", time.Hour)
	stalled := c.handshake(c.token("ann", time.Hour))
	c.post("/cometd", fmt.Sprintf(`[{"channel":"/meta/subscribe","clientId":%q,"subscription":"/rooms/1"}]`, stalled), "")
	c.publish(strings.Repeat(`{"channel":"/rooms/1","data":1},`, 30) + `{"channel":"/rooms/1","data":1}`)
	for range 3 {
		c.handshake(c.token("ann", -time.Hour))
	}
	for _, block := range c.blocks("## Why does a user get nothing?") {
		c.prints(block)
	}

	command, want := splitConsole(c.blocks("## What is going through a channel?")[0])
	watch := c.run(command, c.env...)
	proc.Until(t, proc.Patience, "the watch is logged", func() error { return contains(c.comet.Log(), "watch started") })
	if status := c.run(`comet pub http://127.0.0.1:8080/cometd /rooms/1 '{"text":"hello"}'`, ann).Wait(proc.Patience); status != 0 {
		t.Fatalf("comet pub: got status %d, want 0", status)
	}
	c.publish(`{"channel":"/rooms/2","data":{"text":"from the backend"}}`)
	proc.Until(t, proc.Patience, "the watch prints both messages", func() error { return c.compare(watch.Log(), want) })
}

func startOnCall(t *testing.T) *onCall {
	jar, _ := cookiejar.New(nil)
	c := &onCall{application: &application{page: open(t, "reference/troubleshooting.md", "52"), env: []string{apiToken}}}
	c.client = &http.Client{Jar: jar, Timeout: proc.Patience}
	// balancer status sorts listed servers by URL, and the page shows a before b.
	a, b := c.here("127.0.0.1:8081"), c.here("127.0.0.1:8082")
	c.moved["127.0.0.1:8081"], c.moved["127.0.0.1:8082"] = min(a, b), max(a, b)
	for name, text := range map[string]string{
		"jwt.secret": onCallSecret,
		"rules.yaml": "rules: [{channel: /rooms/*, allow: [subscribe, publish], who: authenticated, sender: true}]",
	} {
		if err := os.WriteFile(filepath.Join(c.dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c.comet = c.run("comet --name a --listen 127.0.0.1:8081 --jwt-secret-file jwt.secret --rules-file rules.yaml --max-queue 20 --max-interval 10m", c.env...)
	c.serves("127.0.0.1:8081/cometd/halley.js")
	c.run("balancer --listen 127.0.0.1:8080 --admin 127.0.0.1:9090 --comets 'http://127.0.0.1:8081 name=a,http://127.0.0.1:8082 name=b'")
	c.serves("127.0.0.1:9090/readyz")
	return c
}

// splitConsole separates the command of a block from its output.
func splitConsole(block string) (command, output string) {
	command, output, _ = strings.Cut(strings.TrimPrefix(block, "$ "), "\n")
	return command, output
}

// prints runs the command of a block until its output is the block's. The balancer may still be making its first checks.
func (c *onCall) prints(block string) {
	c.tb.Helper()
	command, want := splitConsole(block)
	proc.Until(c.tb, proc.Patience, command, func() error {
		p := c.run("env "+command, c.env...)
		p.Wait(proc.Patience)
		return c.compare(p.Log(), want)
	})
}

// variesByRun matches times, ages, the number of idle connections and other counts in a table, and addresses, which the test moves.
var variesByRun = regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:.]+Z|\S+ ago|127\.0\.\d+\.\d+(:\d+)?|(  +\d+)+  +`)

func (c *onCall) compare(got, want string) error {
	normalize := func(text string) string {
		return strings.Join(strings.Fields(variesByRun.ReplaceAllString(text, " … ")), " ")
	}
	if normalize(got) != normalize(want) {
		return fmt.Errorf("got\n%s\nwant\n%s", got, want)
	}
	return nil
}

func contains(text, part string) error {
	if !strings.Contains(text, part) {
		return fmt.Errorf("got %s, want %q in it", text, part)
	}
	return nil
}

func (c *onCall) token(user string, lifetime time.Duration) string {
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{"sub": user, "exp": time.Now().Add(lifetime).Unix()}).SignedString([]byte(onCallSecret))
	if err != nil {
		c.tb.Fatal(err)
	}
	return token
}

// handshake returns the clientId, which is empty after a refusal.
func (c *onCall) handshake(token string) string {
	replies, err := bayeux.Parse(c.post("/cometd", `[{"channel":"/meta/handshake"}]`, token))
	if err != nil || len(replies) != 1 {
		c.tb.Fatalf("got %v and %v, want one reply to the handshake", replies, err)
	}
	return replies[0].ClientID
}

func (c *onCall) publish(messages string) {
	c.post("/halley/v1/publish", "["+messages+"]", strings.TrimPrefix(apiToken, "HALLEY_API_TOKEN="))
}

// post sends a request straight to the comet.
func (c *onCall) post(path, body, token string) []byte {
	c.tb.Helper()
	request, err := http.NewRequestWithContext(c.tb.Context(), http.MethodPost, c.here("http://127.0.0.1:8081")+path, strings.NewReader(body))
	if err != nil {
		c.tb.Fatal(err)
	}
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	response, err := c.client.Do(request)
	if err != nil {
		c.tb.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		c.tb.Fatalf("%s: got status %d, %s and %v, want status 200", path, response.StatusCode, text, err)
	}
	return text
}
