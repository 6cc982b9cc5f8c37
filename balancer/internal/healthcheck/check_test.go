package healthcheck

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/net/discovery"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// Which answers count as healthy.
func TestCheck(t *testing.T) {
	const unknown = `[{"id":"1","channel":"/meta/connect","successful":false,"error":"402::session_unknown","advice":{"reconnect":"handshake","interval":0}}]`
	for _, c := range []struct {
		name   string
		status int
		body   string
		want   Result
	}{
		{"a comet", 200, unknown, OK},
		{"blanks in front", 200, "\n " + unknown, OK},
		{"a web page", 200, "<html></html>", Failed},
		{"an object", 200, `{"ok":true}`, Failed},
		{"no messages", 200, `[]`, Failed},
		{"an array of something else", 200, `[1,2]`, Failed},
		{"nothing", 200, "", Failed},
		{"an error", 500, unknown, Failed},
		{"a redirect", 302, unknown, Failed},
		{"without end", 200, "[" + strings.Repeat(" ", 2*maxAnswer) + "]", Failed},
	} {
		t.Run(c.name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				s := testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					body, _ := io.ReadAll(r.Body)
					m, err := bayeux.Parse(body)
					if err != nil || len(m) != 1 || m[0].Channel != bayeux.MetaConnect || r.Method != "POST" || r.URL.Path != "/cometd" {
						t.Errorf("%s %s %s", r.Method, r.URL, body)
					} else if _, ours := sticky.ClientIDTag(m[0].ClientID); ours {
						t.Errorf("asks for a session that could be: %s", body)
					}
					w.Header().Set("Location", "/elsewhere")
					w.WriteHeader(c.status)
					io.WriteString(w, c.body)
				}))
				defer s.Close()
				if got, err := runCheck(t, Settings{Kind: Connect}, s.URL); got != c.want || (err != nil) != (c.want != OK) {
					t.Errorf("%s, %v; want %s", got, err, c.want)
				}
			})
		})
	}
}

// dialPlain returns a function that connects to a server without TLS.
func dialPlain(t *testing.T) func(ctx context.Context, addr, certName string) (net.Conn, error) {
	dial := testenv.Dialer(t)
	return func(ctx context.Context, addr, _ string) (net.Conn, error) { return dial(ctx, "tcp", addr) }
}

// runCheck is the result of a check with some settings, of a server at a URL.
func runCheck(t *testing.T, s Settings, url string) (Result, error) {
	t.Helper()
	u, err := discovery.ParseURL(url)
	if err != nil {
		t.Fatal(err)
	}
	s.Path, s.Timeout = "/cometd", cmp.Or(s.Timeout, time.Minute)
	result, _, err := Run(context.Background(), Target{Endpoint: u}, s, dialPlain(t))
	return result, err
}

// A server that is gone, and one that takes the request and says nothing, are told
// apart.
func TestCheckRefusedAndSilent(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		done := make(chan struct{})
		s := testenv.Serve(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-done }))
		if got, err := runCheck(t, Settings{Kind: Connect, Timeout: 50 * time.Millisecond}, s.URL); got != Failed {
			t.Errorf("silent: %s, %v", got, err)
		}
		close(done)
		s.Close()
		if got, err := runCheck(t, Settings{Kind: Connect}, s.URL); got != Refused {
			t.Errorf("gone: %s, %v", got, err)
		}
	})
}

// A gossiping comet is checked with an empty array, which it does not count.
func TestCheckOfOurs(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		for answer, want := range map[string]Result{`[]`: OK, `<html>`: Failed, ``: Failed} {
			s := testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if body, _ := io.ReadAll(r.Body); string(body) != "[]" || r.Method != "POST" {
					t.Errorf("%s %s", r.Method, body)
				}
				io.WriteString(w, answer)
			}))
			u, err := discovery.ParseURL(s.URL)
			if err != nil {
				t.Fatal(err)
			}
			by := Settings{Kind: Connect, Path: "/cometd", Timeout: time.Minute}
			if got, _, err := Run(context.Background(), Target{Endpoint: u, Gossips: true}, by, dialPlain(t)); got != want {
				t.Errorf("%q: %s, %v; want %s", answer, got, err, want)
			}
			s.Close()
		}
	})
}

// session is a server with one session at a time, as strict as CometD's: the session
// must come with the cookie that it was made with.
type session struct {
	mu   sync.Mutex
	said []string
	conn map[string]bool // the client's addresses
	// fail names the channel that it fails.
	fail string
}

func (s *session) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	m, err := bayeux.Parse(body)
	if err != nil || len(m) != 1 {
		http.Error(w, "no", http.StatusBadRequest)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.said = append(s.said, m[0].Channel)
	s.conn[r.RemoteAddr] = true
	successful := m[0].Channel != s.fail
	if m[0].Channel == bayeux.MetaHandshake {
		http.SetCookie(w, &http.Cookie{Name: "BAYEUX_BROWSER", Value: "x", Path: "/"})
	} else if c, err := r.Cookie("BAYEUX_BROWSER"); err != nil || c.Value != "x" || m[0].ClientID != "session1" {
		successful = false
	}
	fmt.Fprintf(w, `[{"id":%q,"channel":%q,"successful":%v,"clientId":"session1","error":"403::denied"}]`, m[0].ID, m[0].Channel, successful)
}

// A check by a whole session: all on one connection, with the cookie, and nothing left.
func TestCheckBySession(t *testing.T) {
	whole := []string{bayeux.MetaHandshake, bayeux.MetaConnect, bayeux.MetaDisconnect}
	for _, c := range []struct {
		name string
		fail string
		want Result
		said []string
	}{
		{"well", "", OK, whole},
		{"denies handshakes", bayeux.MetaHandshake, OK, whole[:1]},
		{"does not know the session that it made", bayeux.MetaConnect, Failed, whole[:2]},
		{"cannot end it", bayeux.MetaDisconnect, Failed, whole},
	} {
		t.Run(c.name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				h := &session{conn: map[string]bool{}, fail: c.fail}
				s := testenv.Serve(t, h)
				defer s.Close()
				for range 2 {
					if got, err := runCheck(t, Settings{Kind: Bayeux}, s.URL); got != c.want || (err != nil) != (c.want != OK) {
						t.Errorf("%s, %v", got, err)
					}
				}
				if want := append(slices.Clone(c.said), c.said...); !slices.Equal(h.said, want) || len(h.conn) != 2 {
					t.Errorf("it said %q, on %d connections", h.said, len(h.conn))
				}
			})
		})
	}
	t.Run("does not reply", func(t *testing.T) {
		testenv.Run(t, func(t *testing.T) {
			s := testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, `[]`) }))
			defer s.Close()
			if got, err := runCheck(t, Settings{Kind: Bayeux}, s.URL); got != Failed {
				t.Errorf("who does not reply: %s, %v", got, err)
			}
		})
	})
}

// A check by a path: what counts is the status.
func TestCheckByPath(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		for status, want := range map[int]Result{200: OK, 204: OK, 302: OK, 404: Failed, 500: Failed, 503: Failed} {
			s := testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if isProbe := r.URL.Path == "/cometd"; isProbe {
					return
				}
				if r.Method != http.MethodGet || r.URL.String() != "/up?deep=1" {
					t.Errorf("%s %s", r.Method, r.URL)
				}
				w.Header().Set("Location", "/elsewhere")
				w.WriteHeader(status)
			}))
			if got, err := runCheck(t, Settings{Kind: HTTP, Page: "/up?deep=1"}, s.URL); got != want {
				t.Errorf("%d: %s, %v", status, got, err)
			}
			s.Close()
		}
	})
}
