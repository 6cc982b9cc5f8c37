package origins

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/internal/invalid"
)

// preflightAge is for how many seconds a browser may keep the answer to a preflight: half an hour, as in
// the Jetty filter that CometD is deployed with.
const preflightAge = "1800"

// preflightHeaders are those a Bayeux client may set. CometD's JavaScript client
// sends Content-Type: application/json, which alone makes a preflight necessary;
// Authorization is the one that applications add.
var preflightHeaders = []string{"Content-Type", "Accept", "Authorization", "X-Requested-With"}

// anyHeader in a list of headers stands for those that a script asks for.
const anyHeader = "*"

// CheckHeaders checks a list of further headers that scripts may set. The error joins one [invalid.Entry]
// error per bad entry.
func CheckHeaders(list []string) error {
	var errs []error
	for i, name := range list {
		if name != anyHeader && !isToken(name) {
			errs = append(errs, invalid.Entry(i+1, fmt.Errorf("%q is not a valid header name", name)))
		}
	}
	return errors.Join(errs...)
}

func isToken(name string) bool { return name != "" && strings.Trim(name, tokenChars) == "" }

// tokenChars are the characters allowed in header names (RFC 9110, 5.6.2).
const tokenChars = "!#$%&'*+-.^_`|~0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"

// SetCORSHeaders writes the headers that let a script of an allowed origin read this
// answer. Without an origin only Vary is written. It neither checks the origin nor
// keeps it.
func SetCORSHeaders(h *fasthttp.ResponseHeader, origin string) {
	h.Add(fasthttp.HeaderVary, fasthttp.HeaderOrigin)
	if origin == "" {
		return
	}
	h.Set(fasthttp.HeaderAccessControlAllowOrigin, origin)
	h.Set(fasthttp.HeaderAccessControlAllowCredentials, "true")
}

// SetPreflightHeaders writes the answer to an OPTIONS request from an allowed origin. more lists additional
// headers that scripts may set. If it contains "*", the answer echoes the requested names, since "*" is not
// a wildcard for requests with credentials.
func SetPreflightHeaders(h *fasthttp.ResponseHeader, origin string, more []string, request *fasthttp.RequestHeader) {
	SetCORSHeaders(h, origin)
	if origin == "" {
		return
	}
	if slices.Contains(more, anyHeader) {
		more = strings.Split(string(request.Peek(fasthttp.HeaderAccessControlRequestHeaders)), ",")
	}
	allowed := slices.Clone(preflightHeaders)
	for _, name := range more {
		name = strings.TrimSpace(name)
		if isToken(name) && !slices.ContainsFunc(preflightHeaders, func(always string) bool { return strings.EqualFold(always, name) }) {
			allowed = append(allowed, name)
		}
	}
	h.Set(fasthttp.HeaderAccessControlAllowMethods, "GET, POST, OPTIONS")
	h.Set(fasthttp.HeaderAccessControlAllowHeaders, strings.Join(allowed, ", "))
	h.Set(fasthttp.HeaderAccessControlMaxAge, preflightAge)
}
