package origins

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/halleycomet/halley/internal/invalid"
)

// Policy says which origins may use an endpoint. The zero value is the policy of
// the empty list: the same host only.
type Policy struct {
	listed   bool // false: the same host as the Host header
	any      bool
	null     bool
	file     bool
	exact    map[origin]struct{}
	suffixes []origin // host is ".a.example" for an entry "*.a.example"
}

// origin is an origin normalised for comparison: in lower case, with a default port left empty.
type origin struct{ scheme, host, port string }

// Parse reads the entries of a list. The error joins one [invalid.Entry] error per bad entry.
func Parse(list []string) (Policy, error) {
	var p Policy
	var errs []error
	for i, entry := range list {
		p.listed = true
		if err := p.addEntry(strings.TrimSpace(entry)); err != nil {
			errs = append(errs, invalid.Entry(i+1, fmt.Errorf("origin %q: %w", entry, err)))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return Policy{}, err
	}
	return p, nil
}

func (p *Policy) addEntry(entry string) error {
	switch entry {
	case "":
		return errors.New("is empty")
	case "*":
		p.any = true
		return nil
	case "null":
		p.null = true
		return nil
	case fileOrigin:
		p.file = true
		return nil
	}
	scheme, authority, found := strings.Cut(entry, "://")
	if !found || scheme == "" {
		return errors.New("has no scheme: write https://" + entry)
	}
	if strings.ContainsAny(authority, "/?#@") {
		return errors.New("must be just scheme://host[:port]")
	}
	o, ok := parseOrigin(scheme, strings.TrimPrefix(authority, "*."))
	switch {
	case !ok:
		return errors.New("is not scheme://host[:port]")
	case strings.Contains(o.host, "*"):
		return errors.New("may only have * as the first label of the host")
	case !isASCII(o.host):
		return errors.New("has a host that is not ASCII: browsers send its xn-- form")
	case strings.HasPrefix(authority, "*."):
		o.host = "." + o.host
		p.suffixes = append(p.suffixes, o)
	default:
		if p.exact == nil {
			p.exact = make(map[origin]struct{})
		}
		p.exact[o] = struct{}{}
	}
	return nil
}

// fileOrigin is the only origin without a host.
const fileOrigin = "file://"

// Allows says whether a request with these Origin and Host headers may be served.
// An empty origin is allowed. "null" and "file://" are
// allowed only by themselves and by "*".
func (p Policy) Allows(origin, host string) bool {
	switch {
	case origin == "" || p.any:
		return true
	case origin == "null":
		return p.null
	case origin == fileOrigin:
		return p.file
	}
	scheme, authority, found := strings.Cut(origin, "://")
	if !found {
		return false
	}
	o, ok := parseOrigin(scheme, authority)
	if !ok {
		return false
	}
	if !p.listed {
		// The Host header has no scheme. Parsing it with the origin's scheme lets either side omit the
		// default port.
		own, ok := parseOrigin(scheme, host)
		return ok && own == o
	}
	if _, ok := p.exact[o]; ok {
		return true
	}
	for _, s := range p.suffixes {
		if o.scheme == s.scheme && o.port == s.port && len(o.host) > len(s.host) && strings.HasSuffix(o.host, s.host) {
			return true
		}
	}
	return false
}

// parseOrigin brings a scheme and a host[:port] into the compared form. It takes what a
// header may hold, so it is stricter than a URL parser: no user, no path.
func parseOrigin(scheme, authority string) (origin, bool) {
	o := origin{scheme: strings.ToLower(scheme), host: authority}
	colon := strings.LastIndexByte(authority, ':')
	if strings.HasPrefix(authority, "[") {
		end := strings.IndexByte(authority, ']')
		if end < 0 || (end != len(authority)-1 && colon != end+1) {
			return origin{}, false
		}
		if colon < end {
			colon = -1
		}
	}
	if colon >= 0 {
		o.host, o.port = authority[:colon], authority[colon+1:]
		if n, err := strconv.ParseUint(o.port, 10, 16); err != nil || n == 0 {
			return origin{}, false
		}
	}
	o.host = strings.ToLower(o.host)
	bare := strings.TrimSuffix(strings.TrimPrefix(o.host, "["), "]")
	if o.scheme == "" || bare == "" || strings.ContainsAny(bare, "/?#@[] \t\r\n,") {
		return origin{}, false
	}
	if bare == o.host && strings.Contains(bare, ":") {
		return origin{}, false
	}
	if o.port == defaultPort(o.scheme) {
		o.port = ""
	}
	return o, true
}

func defaultPort(scheme string) string {
	switch scheme {
	case "http", "ws":
		return "80"
	case "https", "wss":
		return "443"
	}
	return ""
}

func isASCII(s string) bool {
	for i := range len(s) {
		if s[i] >= 0x80 {
			return false
		}
	}
	return true
}
