//go:build e2e

package e2e

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// harmless is sent beside the credentials, and may appear anywhere.
const harmless = "harmless-value"

// search plants a distinct value in each credential of a cluster, and looks for these values in its outputs.
type search struct {
	t       *testing.T
	cloud   *cloud.Cloud
	planted map[string]string // the name of each value
	outputs []output
}

// output is something that other users or operators can see.
type output struct {
	name, text string
	proof      string // a harmless value that text must have, or it is not what the test means to search
}

// A session with a token moves between two comets, while other clients log in by header, by cookie and over JSONP, or are denied.
func TestNoOutputShowsACredential(t *testing.T) {
	proc.NeedMachine(t)
	c := cloud.New(t)
	s := &search{t: t, cloud: c, planted: map[string]string{}}
	s.plantKeys()
	storeDir, storeAddr := t.TempDir(), testenv.Addr(t)
	store := proc.Start(t, proc.Spec{Name: "store", Path: proc.Program(t, "comet"), Env: c.Env(), Args: []string{
		"store", "--listen", storeAddr, "--store-dir", storeDir, "--log-level", "debug",
	}})
	flags := s.cometFlags(storeAddr)
	first := c.Comet("first", flags...)
	accessLog := c.File("access.log", "")
	b := c.Balancer("balancer", "--log-level", "debug", "--access-log", accessLog)
	endpoint := b.URL() + "?access_token=" + s.plant("the token in a URL") + "&ticket=" + s.plant("a ticket") + "&" + harmless + "=1"

	annsToken := s.plantToken("ann")
	ann := come(t, endpoint, nil, client.WebSocket, annsToken)
	next(t, "the handshake", ann.in)
	session := ann.ClientID()
	s.plantClientID(session)
	second := c.Comet("second", flags...)
	b.Takes(second.Name)
	bob := s.logInByHeader(second.URL(), "bob")
	bob.MustSubscribe("/**")
	bob.Listen()

	s.visit(b.URL(), b.Listen)
	s.visit(first.URL(), first.Listen)
	s.publishWithToken(ann, annsToken, bob, "1")
	s.addAdminPages(first)
	first.Signal(syscall.SIGTERM)
	proc.Until(t, proc.Patience, "the session has moved", func() error {
		if !strings.Contains(callAPI(t, b, http.MethodGet, "/halley/v1/users/ann", ""), second.Name) {
			return errors.New("the user is not at the second comet")
		}
		return nil
	})
	s.publishWithToken(ann, annsToken, bob, "2")
	if ann.ClientID() != session {
		t.Fatal("the session has not moved")
	}
	s.addMessages("another subscriber", bob.Received())
	s.addHistory(b)
	s.addAdminPages(second)
	s.addReports(endpoint)
	for _, path := range []string{"/metrics", "/comets", "/overview"} {
		s.addAdminPage(b.Name, b.Admin, path, second.Name)
	}
	s.add("the API's lookup of a user", callAPI(t, b, http.MethodGet, "/halley/v1/users/ann", ""), second.Name)

	bob.Close()
	first.Wait(proc.Patience)
	b.Stop(proc.Patience) // It writes the rest of the access log.
	s.add("the first comet's log", first.Log(), "/cometd/"+harmless)
	s.add("the second comet's log", second.Log(), first.Name)
	s.add("the balancer's log", b.Log(), first.Name)
	s.add("the store's log", store.Log(), storeAddr)
	s.addFiles("the access log", accessLog)
	s.addFiles("the store's files", storeDir)
	s.verify()
}

// plant returns a new random value for a credential.
func (s *search) plant(name string) string {
	value := rand.Text() + rand.Text()
	s.planted[value] = name
	return value
}

// plantKeys gives the cluster's processes their keys.
func (s *search) plantKeys() {
	c := s.cloud
	c.Secret = s.plant("the Oort secret")
	c.AdminToken = s.plant("the admin token")
	c.APIToken = apiToken
	s.planted[apiToken] = "the API token"
	s.planted[secret] = "the secret that signs tokens"
	backendSecret := base64.StdEncoding.EncodeToString([]byte(s.plant("the backend's secret")))
	s.planted[backendSecret] = "the backend's encoded secret"
	c.BackendSecret = "whsec_" + backendSecret
}

// plantToken returns a valid token. Its signature is the part that is searched for.
func (s *search) plantToken(user string) string {
	text := token(s.t, time.Now().Add(time.Hour), jwt.MapClaims{"sub": user, "jti": rand.Text()})
	s.planted[text[strings.LastIndexByte(text, '.')+1:]] = "the token of " + user
	return text
}

// plantClientID notes a clientId, without the 12 characters that the admin listener shows.
func (s *search) plantClientID(id string) { s.planted[id[12:]] = "a clientId" }

// cometFlags starts a backend that accepts every cookie, and returns the flags of comets that ask it, and that log all they can.
func (s *search) cometFlags(storeAddr string) []string {
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"user":"bea","expires_in":600}`)
	}))
	s.t.Cleanup(backend.Close)
	return []string{
		"--log-level", "debug", "--store", "nats://" + storeAddr, "--durable-channels", "/kept", "--publish-ext", "note",
		"--jwt-secret-file", s.cloud.File("secret", secret), "--user-claim", "sub", "--anonymous",
		"--rules-file", s.cloud.File("rules.yaml", "rules: [{channel: '/**', allow: [subscribe, publish], who: authenticated}]"),
		"--backend-url", backend.URL + "/?key=" + s.plant("the key in the backend's URL"), "--backend-cookie", "login",
	}
}

func (s *search) logInByHeader(endpoint, user string) *wire.Client {
	w := wire.New(s.t, endpoint)
	w.Header = http.Header{"Authorization": {"Bearer " + s.plantToken(user)}}
	w.MustHandshake()
	s.plantClientID(w.ClientID)
	return w
}

// visit sends requests with each other kind of credential, of which some are denied.
func (s *search) visit(endpoint, host string) {
	t := s.t
	bea := wire.New(t, endpoint)
	bea.Header = http.Header{"Origin": {"http://" + host}}
	bea.Cookie = "login=" + s.plant("a login cookie")
	bea.MustHandshake()
	s.plantClientID(bea.ClientID)
	bea.MustPublish("/plain", "0")

	handshake := func(token string) string {
		return fmt.Sprintf(`[{"channel":"/meta/handshake","ext":{"token":%q}}]`, token)
	}
	jsonp := func(token string) string { return "?jsonp=f&message=" + url.QueryEscape(handshake(token)) }
	w := wire.New(t, endpoint)
	for _, r := range []struct{ suffix, accept, want string }{
		{jsonp(s.plantToken("jo")), "*/*", `"successful":true`},
		{jsonp(s.plantToken("mallory") + "AAAA"), "*/*", "handshake_denied"},
		{"/" + bea.ClientID, "text/event-stream", "a GET needs"},
		{"/" + harmless + ";jsessionid=" + s.plant("a session in a path"), "*/*", "a GET needs"},
	} {
		w.Header = http.Header{"Accept": {r.accept}, "Referer": {"http://" + host + "/"}}
		response, err := w.Do(t.Context(), http.MethodGet, r.suffix, "", nil)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(response.Body), r.want) {
			t.Fatalf("GET %s: %s, want %s", r.suffix, response.Body, r.want)
		}
	}
}

// publishWithToken publishes like a client whose extension adds its token to every message, and waits for the deliveries.
func (s *search) publishWithToken(from *bearer, token string, to *wire.Client, data string) {
	ctx, cancel := context.WithTimeout(s.t.Context(), proc.Patience)
	defer cancel()
	ext := fmt.Sprintf(`{"token":%q,"authentication":{"token":%[1]q},"csrf":%q,"note":%q}`, token, s.plant("an opaque token"), harmless)
	for _, channel := range []string{"/plain", "/kept"} {
		request := client.Request{Channel: channel, Data: bayeux.RawJSON(data), Ext: bayeux.RawJSON(ext)}
		if _, err := from.Batch(ctx, []client.Request{request}); err != nil {
			s.t.Fatal(err)
		}
		to.Await(proc.Patience, channel, data)
	}
}

func (s *search) add(name, text, proof string) {
	s.outputs = append(s.outputs, output{name, text, proof})
}

func (s *search) addMessages(name string, messages []wire.Message) {
	var text strings.Builder
	for _, m := range messages {
		fmt.Fprintf(&text, "%s\n", m.Has)
	}
	s.add(name, text.String(), harmless)
}

// addHistory reads the durable channel as a later subscriber, and through the API.
func (s *search) addHistory(b *cloud.Balancer) {
	w := s.logInByHeader(b.URL(), "lee")
	subscribe := `[{"channel":"/meta/subscribe","clientId":%q,"subscription":"/kept","ext":{"halley.resume":{"/kept":{"last":9}}}}]`
	if _, err := w.Post(s.t.Context(), fmt.Sprintf(subscribe, w.ClientID)); err != nil {
		s.t.Fatal(err)
	}
	w.Listen()
	defer w.Close()
	w.Await(proc.Patience, "/kept", "2")
	s.addMessages("the history", w.Received())
	s.add("the API's history", callAPI(s.t, b, http.MethodGet, "/halley/v1/history?channel=/kept", ""), `"data":2`)
}

func (s *search) addAdminPages(m *cloud.Comet) {
	s.addAdminPage(m.Name, m.Admin, "/metrics", "halley_comet_publishes_total")
	s.addAdminPage(m.Name, m.Admin, "/sessions", `"/**"`)
	s.addAdminPage(m.Name, m.Admin, "/channels", `"/**"`)
}

func (s *search) addAdminPage(name, admin, path, proof string) {
	body, err := s.cloud.Get(admin, path)
	if err != nil {
		s.t.Fatal(err)
	}
	s.add(path+" of "+name, string(body), proof)
}

// addReports runs the tools with a credential in each place that takes one.
func (s *search) addReports(endpoint string) {
	env := []string{"HALLEY_TOKEN=" + s.plantToken("tool")}
	shared := []string{
		endpoint, "--clients", "2", "--rooms", "1", "--duration", "1s",
		"--header", "X-Key: " + s.plant("--header"), "--fields", fmt.Sprintf(`{"ext":{"key":%q}}`, s.plant("--fields")),
	}
	page := filepath.Join(s.t.TempDir(), "report.html")
	for name, flags := range map[string][]string{
		"load":  {"--json"},
		"chaos": {"--settle", "200ms", "--report", page, "--at", "0s", "true '" + endpoint + "'"},
	} {
		status, said := run(s.t, "comet", env, append(append([]string{name}, shared...), flags...)...)
		if status != 0 {
			s.t.Errorf("%s exited with %d: %s", name, status, said)
		}
		s.add("the report of "+name, said, harmless)
	}
	s.addFiles("the HTML report", page)
}

// addFiles adds a file, or all files in a directory.
func (s *search) addFiles(name, root string) {
	var text strings.Builder
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		content, err := os.ReadFile(path)
		text.Write(content)
		return err
	})
	if err != nil {
		s.t.Fatal(err)
	}
	s.add(name, text.String(), harmless)
}

func (s *search) verify() {
	for _, o := range s.outputs {
		if !strings.Contains(o.text, o.proof) {
			s.t.Errorf("%s lacks the harmless value %s:\n%.2000s", o.name, o.proof, o.text)
		}
		for value, name := range s.planted {
			if at := strings.Index(o.text, value); at >= 0 {
				s.t.Errorf("%s shows %s: %q", o.name, name, o.text[max(0, at-200):at+len(value)])
			}
		}
	}
}
