package crowd

import (
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/net/http/httpguts"

	"github.com/halleycomet/halley/internal/crowd/crowdtest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const searchForm = `<form action=/search><input type=hidden name=scope value=all></form>`

func TestHiddenFields(t *testing.T) {
	t.Parallel()
	for page, want := range map[string]string{
		`<input type=hidden name=outside value=1>`:                                               "",
		`<FORM><INPUT TYPE="Hidden" name="t" value="a+b&amp;c"/><input name=visible value=1>`:    "&t=a%2Bb%26c",
		`<form><input type=hidden name=user value=other><input type=hidden name=off disabled>`:   "",
		searchForm + `<form action="login;jsessionid=1"><input type=hidden name=t value=1>`:      "&t=1",
		searchForm + `<form action=/x><input type=password><input type=hidden name=t value=2>`:   "&t=2",
		`<form><!-- <input type=hidden name=a> --><script>"<input type=hidden name=b>"</script>`: "",
	} {
		parsed := parseLoginPage(&url.URL{Path: "/app/form"}, []byte(page))
		if got := parsed.withHiddenFields("/app/login?next=1", "user=ann"); got != "user=ann"+want {
			t.Errorf("%s: got %q, want %q", page, got, "user=ann"+want)
		}
	}
}

// Like Spring Security, the server changes the token at the login, wants it with every POST, and has no home page.
func TestLoginWithACSRFToken(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		s := testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch r.Method + " " + r.URL.Path + " " + r.Header.Get("X-CSRF-TOKEN") + r.PostFormValue("_csrf") {
			case "GET /login ":
				io.WriteString(w, `<form method=post action=/login><input name=_csrf type=hidden value=before></form>`)
			case "POST /login before":
				http.Redirect(w, r, "/home", http.StatusFound)
			case "GET /home ":
				http.NotFound(w, r)
			case "GET /page ":
				io.WriteString(w, `<meta name=_csrf content=after>`)
			case "POST /cometd after":
				io.WriteString(w, `[{"channel":"/meta/handshake","successful":true,"clientId":"s"}]`)
			default:
				w.WriteHeader(http.StatusForbidden)
			}
		}))
		d, login, cookies := dialer(t, s.URL+"/cometd", nil, ""), Login{"/login", "/login username=u{n}", "/page"}, &Jar{}
		for range 2 { // the second login must not send the first one's token
			if err := d.LogIn(testenv.Context(t), login, 1, 0, cookies); err != nil {
				t.Fatal(err)
			}
		}
		if !d.OffersOnlyLongPolling(testenv.Context(t), login, nil) {
			t.Error("the handshake after the login failed")
		}
		if d.OffersOnlyLongPolling(testenv.Context(t), nil, nil) {
			t.Error("a server that denies both transports is taken for one without WebSockets")
		}
	})
}

func FuzzLoginPage(f *testing.F) {
	f.Add(searchForm + `<meta name=_csrf content="a&#10;b"><form><input type=hidden name=user value=x>`)
	f.Fuzz(func(t *testing.T, text string) {
		page := parseLoginPage(&url.URL{Path: "/login"}, []byte(text))
		body := page.withHiddenFields("/login", "user=ann")
		if !strings.HasPrefix(body, "user=ann") || strings.Contains(body, "&user=") || !httpguts.ValidHeaderFieldValue(page.csrfToken) {
			t.Errorf("the page has changed the user or a header: body %q, token %q", body, page.csrfToken)
		}
	})
}

func TestNoFallbackForAServerThatWasStarting(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		server := crowdtest.New(t)
		var hasStarted atomic.Bool
		s := testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if !hasStarted.Swap(true) {
				w.WriteHeader(http.StatusServiceUnavailable)
				return
			}
			server.ServeHTTP(w, r)
		}))
		if dialer(t, s.URL+"/cometd", nil, "").OffersOnlyLongPolling(testenv.Context(t), nil, nil) {
			t.Error("got long-polling after one 503, want WebSockets")
		}
	})
}
