package crowd

import (
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

// What a jar takes: about as much as a browser does for one site.
const (
	maxCookies    = 180
	maxCookieSize = 4096
)

// Jar keeps the cookies of one client over all its connections, one for each name. Domains and paths do not matter:
// all its requests go to one application. A nil Jar keeps none.
type Jar struct {
	mu        sync.Mutex
	pairs     []string // name=value; guarded by mu
	csrfToken string   // belongs to the login in those cookies; guarded by mu
}

func (j *Jar) setCSRFToken(token string) {
	if j != nil {
		j.mu.Lock()
		defer j.mu.Unlock()
		j.csrfToken = token
	}
}

// csrfHeaderValue returns the CSRF token of the login, or "" if it has none.
func (j *Jar) csrfHeaderValue() string {
	if j == nil {
		return ""
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.csrfToken
}

// storeCookie keeps the cookie of a Set-Cookie line, or deletes it if the line says so.
func (j *Jar) storeCookie(line string) {
	pair, _, _ := strings.Cut(line, ";")
	if j == nil || len(pair) > maxCookieSize {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	switch i := slices.IndexFunc(j.pairs, sameCookieName(pair)); {
	case isExpired(line):
		j.pairs = slices.DeleteFunc(j.pairs, sameCookieName(pair))
	case i >= 0:
		j.pairs[i] = strings.Clone(pair)
	case len(j.pairs) < maxCookies:
		j.pairs = append(j.pairs, strings.Clone(pair))
	}
}

// storeCookies keeps the cookies of an answer.
func (j *Jar) storeCookies(answer *http.Response) {
	for _, line := range answer.Header.Values("Set-Cookie") {
		j.storeCookie(line)
	}
}

func sameCookieName(pair string) func(string) bool {
	name, _, _ := strings.Cut(pair, "=")
	return func(other string) bool { return strings.HasPrefix(other, name+"=") }
}

func isExpired(line string) bool {
	c, err := http.ParseSetCookie(line)
	if err != nil {
		return false
	}
	hasPastExpiry := !c.Expires.IsZero() && c.Expires.Before(time.Now())
	return c.MaxAge < 0 || (c.MaxAge == 0 && hasPastExpiry)
}

// cookieHeader returns the value of a Cookie line: the jar's cookies, and those of given that have other names.
func (j *Jar) cookieHeader(given string) string {
	if j == nil {
		return given
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	pairs := slices.Clip(j.pairs)
	for pair := range strings.SplitSeq(given, ";") {
		pair = strings.TrimSpace(pair)
		if pair != "" && !slices.ContainsFunc(j.pairs, sameCookieName(pair)) {
			pairs = append(pairs, pair)
		}
	}
	return strings.Join(pairs, "; ")
}

// AddTo adds the jar's cookies to a header, where they replace those of the same name, and its CSRF token.
func (j *Jar) AddTo(header http.Header) {
	if token := j.csrfHeaderValue(); token != "" {
		header.Set(csrfHeader, token)
	}
	if pairs := j.cookieHeader(header.Get("Cookie")); pairs != "" {
		header.Set("Cookie", pairs)
	}
}
