package backend

import (
	"strings"

	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/web/cookies"
)

// Login is what the backend is shown of a client's cookies. It is zero if the client has no login cookie.
type Login struct {
	// Cookie is the value of the first cookie named [Config.Cookie], without quotes around it.
	Cookie string `json:"cookie"`
	// Header is a Cookie header with all cookies of that name, their parts and their signature, as they were sent.
	Header string `json:"cookie_header"`
}

// LoginOf returns the login that came with a handshake. A nil client finds none.
func (c *Client) LoginOf(m *comet.Message) Login {
	if c.Cookie() == "" {
		return Login{}
	}
	return readLogin([]byte(m.Header("Cookie")), c.cfg.Cookie)
}

// firstParts is what libraries append to the name for the first part of a split cookie. The others count up from there.
var firstParts = []string{".0", "_0", "__0", "C1"}

func readLogin(header []byte, name string) Login {
	series := map[string]bool{} // the names of parts, without their numbers
	for _, suffix := range firstParts {
		series[trimTrailingDigits(name+suffix)] = len(cookies.First(name+suffix, header)) > 0
	}
	var pairs []string
	found := false
	for n, value := range cookies.All(header) {
		other := string(n)
		stem := trimTrailingDigits(other)
		own := other == name || (stem != other && series[stem])
		if own || other == name+".sig" {
			pairs = append(pairs, other+"="+string(value))
		}
		found = found || (own && len(cookies.Unquote(value)) > 0)
	}
	if !found {
		return Login{}
	}
	return Login{string(cookies.First(name, header)), strings.Join(pairs, "; ")}
}

func trimTrailingDigits(name string) string { return strings.TrimRight(name, "0123456789") }
