package headers

import "strings"

// Underscores says what to do with headers whose names have an underscore, or any character but letters, digits
// and hyphens. CGI, WSGI, Rack and PHP fold them all into one: to them X_Forwarded_For is X-Forwarded-For, whoever
// sent it.
type Underscores string

const (
	// UnderscoresSafe drops those that such servers would confuse with a header that the balancer sets or removes.
	UnderscoresSafe Underscores = "safe"
	// UnderscoresDrop drops them all, as nginx does.
	UnderscoresDrop Underscores = "drop"
	// UnderscoresPass passes them all, for servers that tell them apart.
	UnderscoresPass Underscores = "pass"
)

// cgiSensitive are the headers with a hyphen that AppendTo sets or removes, whoever sent them.
var cgiSensitive = []string{
	"Content-Length", "Transfer-Encoding", "Keep-Alive", "Proxy-Connection", "Proxy-Authorization", "Http2-Settings",
	"Accept-Encoding", "X-Real-Ip",
}

// dropsHeader reports whether a header is dropped because of its name: it is the request ID header, or servers
// may confuse it with one that the balancer sets or removes. This also applies to trusted proxies: they
// write hyphens, so any other spelling came from their client.
func (r *Request) dropsHeader(name []byte) bool {
	if r.IDHeader != "" {
		isIDHeader := len(name) == len(r.IDHeader) && strings.EqualFold(string(name), r.IDHeader)
		resemblesIDHeader := r.Underscores != UnderscoresPass && sameCGIName(name, r.IDHeader)
		if isIDHeader || resemblesIDHeader {
			return true
		}
	}
	if r.Underscores == UnderscoresPass || !hasUnusualChars(name) {
		return false
	}
	const forwarded = "X-Forwarded-"
	resemblesSubject := r.ClientCerts && sameCGIName(name, subjectHeader)
	resemblesForwarded := len(name) > len(forwarded) && sameCGIName(name[:len(forwarded)], forwarded)
	if r.Underscores == UnderscoresDrop || resemblesSubject || resemblesForwarded {
		return true
	}
	for _, own := range cgiSensitive {
		if sameCGIName(name, own) {
			return true
		}
	}
	return false
}

// hasUnusualChars reports whether a name has any character but letters, digits and hyphens.
func hasUnusualChars(name []byte) bool {
	for _, c := range name {
		if c != '-' && cgiCharacter[c] == '_' {
			return true
		}
	}
	return false
}

// sameCGIName reports whether two headers become the same CGI variable.
func sameCGIName(name []byte, own string) bool {
	if len(name) != len(own) {
		return false
	}
	for i, c := range name {
		if cgiCharacter[c] != cgiCharacter[own[i]] {
			return false
		}
	}
	return true
}

// cgiCharacter maps the characters of a header name to those of its CGI variable (RFC 3875, 4.1.18). Some
// servers turn more than the hyphen into an underscore, so this table does so for every non-alphanumeric
// character.
var cgiCharacter = func() (to [256]byte) {
	for i := range to {
		switch c := byte(i); {
		case c >= 'a' && c <= 'z':
			to[i] = c - 'a' + 'A'
		case c >= 'A' && c <= 'Z', c >= '0' && c <= '9':
			to[i] = c
		default:
			to[i] = '_'
		}
	}
	return to
}()
