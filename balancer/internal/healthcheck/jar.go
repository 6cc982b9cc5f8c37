package healthcheck

import (
	"net/http"
	"slices"
	"time"
)

// maxJarBytes keeps the Cookie header of a check well below what servers accept.
const maxJarBytes = 4 << 10

// Jar keeps a server's cookies from one check to the next. Many frameworks would otherwise create an HTTP session for
// each check. It serves one check at a time.
type Jar struct {
	cookies   []*http.Cookie // the oldest first, one for each name
	isFailing bool
}

func (j *Jar) store(received []*http.Cookie) {
	for _, c := range received {
		j.cookies = slices.DeleteFunc(j.cookies, func(old *http.Cookie) bool { return old.Name == c.Name })
		hasExpired := c.MaxAge == 0 && !c.Expires.IsZero() && c.Expires.Before(time.Now())
		if c.MaxAge >= 0 && !hasExpired {
			j.cookies = append(j.cookies, c)
		}
	}
	size := 0
	for i, c := range slices.Backward(j.cookies) {
		if size += len(c.Name) + len(c.Value) + len("=; "); size > maxJarBytes {
			j.cookies = slices.Delete(j.cookies, 0, i+1)
			break
		}
	}
}

// noteResult empties the jar when the checks begin to fail, so that a stale cookie cannot bring a server down.
func (j *Jar) noteResult(passed bool) {
	if !passed && !j.isFailing {
		j.cookies = nil
	}
	j.isFailing = !passed
}
