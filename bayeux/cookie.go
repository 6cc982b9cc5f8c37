package bayeux

import (
	"strconv"
	"strings"

	"github.com/halleycomet/halley/internal/invalid"
)

// Cookie configures the cookie by which servers and balancers recognize a browser. It is set in the answer to a
// handshake that has no such cookie. If the browser already sends one, a server accepts its value, whatever it is; a
// balancer may replace it. Names, meanings and defaults are those of CometD's browserCookie options.
type Cookie struct {
	// Name is the cookie's name. Default "BAYEUX_BROWSER", by which CometD's
	// servers find the session of a request.
	Name string

	// Domain is the Domain attribute. Default none: the host that answered.
	Domain string

	// Path is the Path attribute. Default "/".
	Path string

	// MaxAge is the Max-Age attribute in seconds. If negative, it is omitted, and the cookie lives
	// until the browser is closed. Default -1.
	MaxAge int

	// Secure is the Secure attribute: browsers then accept and send the cookie over https only. It is
	// added to answers over plain HTTP, too, since TLS often ends at a proxy in front of the program.
	// Default false.
	Secure bool

	// HTTPOnly hides the cookie from scripts. Default true.
	HTTPOnly bool

	// SameSite is the SameSite attribute: Lax, Strict or None, or empty to omit it. None needs Secure.
	// If it is empty, a page on another site gets the cookie over HTTPS as None, Secure and Partitioned.
	// Default empty.
	SameSite string

	// Partitioned is the attribute of that name (CHIPS), for a page embedded in
	// other sites. It needs Secure. Default false.
	Partitioned bool
}

// DefaultCookie returns the cookie that CometD's servers set by default.
func DefaultCookie() Cookie {
	return Cookie{Name: "BAYEUX_BROWSER", Path: "/", MaxAge: -1, HTTPOnly: true}
}

// Validate reports all bad settings at once, each by name.
func (c *Cookie) Validate() error {
	var errs invalid.Errors
	if c.Name == "" || strings.IndexFunc(c.Name, notToken) >= 0 {
		errs.Addf("browser-cookie-name", "%q is not a cookie name", c.Name)
	}
	if strings.IndexFunc(c.Domain, notAttribute) >= 0 || strings.Contains(c.Domain, " ") {
		errs.Addf("browser-cookie-domain", "%q is not a domain", c.Domain)
	}
	if (c.Path != "" && c.Path[0] != '/') || strings.IndexFunc(c.Path, notAttribute) >= 0 {
		errs.Addf("browser-cookie-path", "%q is not a path", c.Path)
	}
	switch strings.ToLower(c.SameSite) {
	case "", "lax", "strict":
	case "none":
		if !c.Secure {
			errs.Addf("browser-cookie-same-site", "None needs browser-cookie-secure; otherwise browsers reject the cookie")
		}
	default:
		errs.Addf("browser-cookie-same-site", "%q is not one of Lax, Strict, None", c.SameSite)
	}
	if c.Partitioned && !c.Secure {
		errs.Addf("browser-cookie-partitioned", "needs browser-cookie-secure; otherwise browsers reject the cookie")
	}
	return errs.Err()
}

// notToken reports whether RFC 6265 forbids r in cookie names.
func notToken(r rune) bool {
	return r <= ' ' || r >= 0x7f || strings.ContainsRune(`()<>@,;:\"/[]?={}`, r)
}

// notAttribute reports whether r is forbidden in an attribute's value.
func notAttribute(r rune) bool { return r < ' ' || r >= 0x7f || r == ';' }

// SetCookie returns the value of a Set-Cookie header that sets the cookie. The attributes are in
// CometD's order.
func (c *Cookie) SetCookie(value string) string {
	const usualAttributes = 48
	var b strings.Builder
	b.Grow(len(c.Name) + len(value) + usualAttributes)
	b.WriteString(c.Name)
	b.WriteByte('=')
	b.WriteString(value)
	if c.Domain != "" {
		b.WriteString("; Domain=" + c.Domain)
	}
	if c.Path != "" {
		b.WriteString("; Path=" + c.Path)
	}
	if c.MaxAge >= 0 {
		b.WriteString("; Max-Age=" + strconv.Itoa(c.MaxAge))
	}
	if c.HTTPOnly {
		b.WriteString("; HttpOnly")
	}
	if c.Secure {
		b.WriteString("; Secure")
	}
	if c.SameSite != "" {
		b.WriteString("; SameSite=" + c.SameSite)
	}
	if c.Partitioned {
		b.WriteString("; Partitioned")
	}
	return b.String()
}
