package crowd

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// echo answers each request and frame with itself, over both transports, and knows the header of each HTTP request.
type echo struct {
	header http.Header // of each answer
	status int

	mu    sync.Mutex
	asked []*http.Request // guarded by mu
}

func (e *echo) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	e.mu.Lock()
	e.asked = append(e.asked, r)
	e.mu.Unlock()
	if websocket.IsWebSocketUpgrade(r) && e.status == http.StatusOK {
		conn, err := (&websocket.Upgrader{}).Upgrade(w, r, e.header)
		if err != nil {
			return
		}
		defer conn.Close()
		kind, text, err := conn.ReadMessage()
		if err == nil && conn.WriteMessage(kind, text) == nil {
			_ = conn.WriteMessage(websocket.CloseMessage, websocket.FormatCloseMessage(websocket.CloseGoingAway, "for client 17"))
		}
		return
	}
	for name, values := range e.header {
		w.Header()[name] = values
	}
	w.WriteHeader(e.status)
	_, _ = io.Copy(w, r.Body)
}

// last is the latest request, and how many there have been.
func (e *echo) last() (*http.Request, int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.asked[len(e.asked)-1], len(e.asked)
}

// serveTLS is testenv.Serve with TLS.
func serveTLS(tb testing.TB, h http.Handler) *httptest.Server {
	tb.Helper()
	s := testenv.Unstarted(tb, h)
	s.StartTLS()
	return s
}

func dialer(t *testing.T, url string, trust *tls.Config, token string) *Dialer {
	t.Helper()
	d, err := NewDialer(testenv.Context(t), url, trust, token, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// say sends a text over a link and wants it back.
func say(t *testing.T, l Link, text string) {
	t.Helper()
	if err := l.Send([]byte(text)); err != nil {
		t.Fatal(err)
	}
	answer, err := l.Receive()
	if err != nil {
		t.Fatal(err)
	}
	if string(*answer) != text {
		t.Errorf("%q, want %q", *answer, text)
	}
	ReleaseBuffer(answer)
}

// A client shows its cookies with each request, whichever connection and transport they came over, and its token.
func TestCookiesAndToken(t *testing.T) {
	for _, transport := range []Transport{WebSocket, LongPolling} {
		t.Run(string(transport), func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				e := &echo{status: http.StatusOK, header: http.Header{"Set-Cookie": {"Home=1; Path=/; HttpOnly", "H=2"}}}
				s := testenv.Serve(t, e)
				d, jar := dialer(t, s.URL+"/cometd?x=1", nil, "secret"), &Jar{}
				for _, c := range []struct {
					transport Transport
					jar       *Jar
					want      string
				}{
					{transport, jar, ""}, {LongPolling, jar, "Home=1; H=2"}, {WebSocket, jar, "Home=1; H=2"}, {transport, nil, ""}, {transport, &Jar{}, ""},
				} {
					l, err := d.Open(testenv.Context(t), c.transport, 0, c.jar)
					if err != nil {
						t.Fatal(err)
					}
					say(t, l, "[]")
					l.Close()
					if r, _ := e.last(); r.Header.Get("Cookie") != c.want || r.Header.Get("Authorization") != "Bearer secret" || r.RequestURI != "/cometd?x=1" {
						t.Errorf("%s: %s %v, want cookie %q", c.transport, r.RequestURI, r.Header, c.want)
					}
				}
				jar.storeCookie("H=3; Secure")
				if got := jar.cookieHeader(""); got != "Home=1; H=3" {
					t.Errorf("after another value: %q", got)
				}
				// ForSending returns a second link of the same client.
				l, err := d.Open(testenv.Context(t), LongPolling, 0, jar)
				if err != nil {
					t.Fatal(err)
				}
				other := l.ForSending(testenv.Context(t))
				defer other.Close()
				say(t, other, "[]")
				if r, _ := e.last(); r.Header.Get("Cookie") != "Home=1; H=3" {
					t.Errorf("beside: %q", r.Header.Get("Cookie"))
				}
			})
		})
	}
}

// Requests go over one connection, unless it may have been closed meanwhile.
func TestWhenPollsConnectAnew(t *testing.T) {
	for name, c := range map[string]struct {
		header http.Header
		pause  time.Duration
		want   int // connections of three requests
	}{
		"one after the other":        {nil, 0, 1},
		"with pauses between":        {nil, 2 * maxIdleTime, 3},
		"the server closes each one": {http.Header{"Connection": {"close"}}, 0, 3},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				s := testenv.Unstarted(t, &echo{status: http.StatusOK, header: c.header})
				var accepted atomic.Int32 // ports do not tell: that of a closed connection may come again
				s.Config.ConnState = func(_ net.Conn, state http.ConnState) {
					if state == http.StateNew {
						accepted.Add(1)
					}
				}
				s.Start()
				l, err := dialer(t, s.URL, nil, "").Open(testenv.Context(t), LongPolling, 0, nil)
				if err != nil {
					t.Fatal(err)
				}
				defer l.Close()
				for range 3 {
					say(t, l, "[]")
					time.Sleep(c.pause)
				}
				if got := int(accepted.Load()); got != c.want {
					t.Errorf("%d connections, want %d", got, c.want)
				}
			})
		})
	}
}

// A request does not go over a connection that the server has closed while it was idle, with TLS or without.
// Only the kernel can tell that, so the sockets are real.
func TestPollsNoticeAClosedConnection(t *testing.T) {
	for name, serve := range map[string]func(testing.TB, http.Handler) *httptest.Server{"http": testenv.Serve, "https": serveTLS} {
		t.Run(name, func(t *testing.T) {
			s := serve(t, &echo{status: http.StatusOK})
			var trust *tls.Config
			if s.Certificate() != nil {
				trust = &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS12}
				trust.RootCAs.AddCert(s.Certificate())
			}
			l, err := dialer(t, s.URL, trust, "").Open(testenv.Context(t), LongPolling, 0, nil)
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			say(t, l, "[]")
			p := l.(*pollLink)
			if !isStillOpen(p.currentConn()) {
				t.Error("an open connection is taken for closed")
			}
			s.CloseClientConnections()
			testenv.Until(t, time.Minute, "the end of the connection is noticed", func() bool { return !isStillOpen(p.currentConn()) })
			p.idleSince = time.Now() // however long that took
			say(t, l, "[]")
		})
	}
}

// A response that is not Bayeux gives an error whose text is the same for all clients.
func TestNonBayeuxAnswers(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		for _, c := range []struct {
			status       int
			location     string
			poll, socket string
		}{
			{http.StatusBadGateway, "", "HTTP status 502", "the server does not accept WebSockets: 502 Bad Gateway"},
			{http.StatusNotModified, "", "HTTP status 304", "the server does not accept WebSockets: 304 Not Modified"},
			{http.StatusBadGateway, "/other", "HTTP status 502", "the server does not accept WebSockets: 502 Bad Gateway"},
			{http.StatusMovedPermanently, "/other", "URL/cometd redirects to URL/other; use that URL", "URL/cometd redirects to URL/other; use that URL"},
		} {
			e := &echo{status: c.status, header: http.Header{}}
			if c.location != "" {
				e.header.Set("Location", c.location)
			}
			s := testenv.Serve(t, e)
			d := dialer(t, s.URL+"/cometd", nil, "")
			if _, err := d.Open(testenv.Context(t), WebSocket, 0, nil); err == nil || strings.ReplaceAll(err.Error(), s.URL, "URL") != c.socket {
				t.Errorf("WebSocket: %v, want %s", err, c.socket)
			}
			l, err := d.Open(testenv.Context(t), LongPolling, 0, nil)
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			if err := l.Send(nil); err != nil {
				t.Fatal(err)
			}
			_, err = l.Receive()
			if err == nil || strings.ReplaceAll(err.Error(), s.URL, "URL") != c.poll {
				t.Errorf("long-polling: %v, want %s", err, c.poll)
			}
			if status := StatusError(0); c.location == "" && (!errors.As(err, &status) || int(status) != c.status) {
				t.Errorf("%T, want its status", err)
			}
		}
	})
}

// The error has the close code but not the reason, which may differ between clients.
func TestASocketIsClosed(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		s := testenv.Serve(t, &echo{status: http.StatusOK})
		l, err := dialer(t, s.URL, nil, "").Open(testenv.Context(t), WebSocket, 0, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		say(t, l, strings.Repeat("x", 3*readBuffer))
		if _, err := l.Receive(); err == nil || err.Error() != "closed with 1001" {
			t.Error(err)
		}
	})
}

// A write to a server that has stopped reading times out.
func TestASocketThatTakesNothing(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		end := make(chan struct{})
		s := testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			conn, err := (&websocket.Upgrader{}).Upgrade(w, r, nil)
			if err != nil {
				t.Error(err)
				return
			}
			defer conn.Close()
			<-end
		}))
		defer close(end)
		l, err := dialer(t, s.URL, nil, "").Open(testenv.Context(t), WebSocket, 0, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		for err == nil {
			err = l.Send(make([]byte, 1<<20))
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Error(err)
		}
	})
}

// A name and a password in the URL are not in the way of a WebSocket.
func TestURLWithAName(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		s := testenv.Serve(t, &echo{status: http.StatusOK})
		for _, transport := range []Transport{WebSocket, LongPolling} {
			l, err := dialer(t, strings.Replace(s.URL, "//", "//name:password@", 1), nil, "").Open(testenv.Context(t), transport, 0, nil)
			if err != nil {
				t.Fatal(err)
			}
			say(t, l, "[]")
			l.Close()
		}
	})
}

// Over TLS a server is trusted by the authorities that were given, under the name in the URL.
func TestTLS(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		s := serveTLS(t, &echo{status: http.StatusOK})
		roots := x509.NewCertPool()
		roots.AddCert(s.Certificate())
		for _, scheme := range []string{"https", "wss"} {
			d := dialer(t, strings.Replace(s.URL, "https", scheme, 1), &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}, "")
			for _, transport := range []Transport{WebSocket, LongPolling} {
				l, err := d.Open(testenv.Context(t), transport, 0, nil)
				if err != nil {
					t.Fatal(err)
				}
				say(t, l, "[]")
				l.Close()
			}
		}
	})
}

// A deadline that was set before there was a connection holds, too.
func TestDeadlineBeforeTheFirstRequest(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		s := testenv.Serve(t, &echo{status: http.StatusOK})
		l, err := dialer(t, s.URL, nil, "").Open(testenv.Context(t), LongPolling, 0, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		l.SetDeadline(time.Unix(1, 0))
		if err := l.Send([]byte("[]")); err != nil {
			t.Fatal(err)
		}
		if _, err := l.Receive(); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Error(err)
		}
	})
}

func TestReasonsAreCountedTogether(t *testing.T) {
	for text, want := range map[string]string{
		"connect: dial tcp 127.1.0.3:0->127.0.0.1:1: connect: refused": "connect: dial tcp 127.0.0.1:1: connect: refused",
		"1->2":             "2",
		"closed with 1006": "closed with 1006",
	} {
		if got := ErrorText(errors.New(text)); got != want {
			t.Errorf("%q: %q", text, got)
		}
	}
}

// The reports count their reasons by this text.
func TestErrorTextHidesTheTokenOfAURL(t *testing.T) {
	t.Parallel()
	err := RedirectError{From: "http://a/cometd?access_token=sesame", To: "https://a/cometd?access_token=sesame", Status: http.StatusPermanentRedirect}
	const want = "http://a/cometd?access_token=xxxxx redirects to https://a/cometd?access_token=xxxxx; use that URL"
	if got := ErrorText(err); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
