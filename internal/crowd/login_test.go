package crowd

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestLogin(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		elsewhere := testenv.Serve(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("another server was asked") }))
		requests := make(chan string, 100)
		s := serveTLS(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			requests <- fmt.Sprintf("%s %s [%s] %s %s", r.Method, r.URL, r.Header.Get("Cookie"), r.Header.Get("Content-Type"), body)
			switch r.URL.Path {
			case "/form":
				w.Header()["Set-Cookie"] = []string{"session=1", "pin=a", "once=1"}
				http.Redirect(w, r, "/home", http.StatusFound)
			case "/json":
				w.Header().Set("Set-Cookie", "once=; Max-Age=0")
				http.Redirect(w, r, "/away", http.StatusTemporaryRedirect)
			case "/away":
				http.Redirect(w, r, elsewhere.URL+"/loop", http.StatusTemporaryRedirect)
			case "/loop":
				http.Redirect(w, r, "/loop", http.StatusFound)
			}
		}))
		d := dialer(t, strings.Replace(s.URL, "http", "ws", 1), s.Client().Transport.(*http.Transport).TLSClientConfig, "")
		if err := d.LogIn(testenv.Context(t), Login{"/form?n={n} user=u{n}", `/json {"n": {n}}`}, 7, 0, &Jar{}); err != nil || len(requests) != 4 {
			t.Fatalf("%v after %d requests", err, len(requests))
		}
		for _, want := range []string{
			"POST /form?n=7 [] application/x-www-form-urlencoded user=u7",
			"GET /home [session=1; pin=a; once=1]  ",
			`POST /json [session=1; pin=a; once=1] application/json {"n": 7}`,
			`POST /away [session=1; pin=a] application/json {"n": 7}`,
		} {
			if got := <-requests; got != want {
				t.Errorf("got  %s\nwant %s", got, want)
			}
		}
		if err := d.LogIn(testenv.Context(t), Login{"/loop?secret"}, 7, 0, &Jar{}); fmt.Sprint(err) != "log in at /loop: too many redirects" {
			t.Error(err)
		}
	})
}

func TestJarHasLimits(t *testing.T) {
	var jar Jar
	jar.storeCookie("large=" + strings.Repeat("x", maxCookieSize))
	for i := range 2 * maxCookies {
		jar.storeCookie(fmt.Sprint("c", i, "=1"))
	}
	if len(jar.pairs) != maxCookies || jar.pairs[0] != "c0=1" {
		t.Errorf("%d cookies, the first is %.20s", len(jar.pairs), jar.pairs[0])
	}
}
