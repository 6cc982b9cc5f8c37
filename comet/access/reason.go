package access

import "github.com/halleycomet/halley/comet/backend"

// Denial is the reason for refusing a handshake. It is a metric label and a field in the log.
type Denial string

const (
	// DeniedMissing: the client has sent neither a token nor a user's cookie, and anonymous clients are not accepted.
	DeniedMissing Denial = "missing"
	// DeniedTooLong: the token has more than MaxToken bytes, or the cookie more than 4,096.
	DeniedTooLong Denial = "too_long"
	// DeniedMalformed: the token is not a JWT that this package understands.
	DeniedMalformed Denial = "malformed"
	// DeniedAlgorithm: the signature algorithm fits none of the keys. This includes "none".
	DeniedAlgorithm Denial = "algorithm"
	// DeniedKey: the token names an unknown key.
	DeniedKey Denial = "key"
	// DeniedSignature: the signature is wrong.
	DeniedSignature Denial = "signature"
	// DeniedExpired: the token has expired (exp).
	DeniedExpired Denial = "expired"
	// DeniedNotYet: the token is not valid yet (nbf).
	DeniedNotYet Denial = "not_yet"
	// DeniedEndless: the token has no exp, which is required.
	DeniedEndless Denial = "endless"
	// DeniedIssuer: the token has a different issuer (iss), or none.
	DeniedIssuer Denial = "issuer"
	// DeniedAudience: the token is for another audience (aud), or for none.
	DeniedAudience Denial = "audience"
	// DeniedKeysPending: the token cannot be checked until the keys have been fetched from their URL. The client is
	// advised to handshake again.
	DeniedKeysPending Denial = "keys_pending"
	// DeniedOrigin: the client has no token, and its cookie does not count; see [comet.Message.OriginChecked]. Or its
	// token is in the Authorization header of a JSONP request from an unknown page.
	DeniedOrigin Denial = "origin"
	// DeniedCookie: the backend has refused the cookie.
	DeniedCookie Denial = "cookie"
	// DeniedUnavailable: the backend has not said whose the cookie is. The client is advised to handshake again.
	DeniedUnavailable Denial = backend.Unavailable
)

var denials = []Denial{
	DeniedMissing, DeniedTooLong, DeniedMalformed, DeniedAlgorithm, DeniedKey, DeniedSignature,
	DeniedExpired, DeniedNotYet, DeniedEndless, DeniedIssuer, DeniedAudience, DeniedKeysPending,
	DeniedOrigin, DeniedCookie, DeniedUnavailable,
}

// MaxToken is the maximum size of a token, in bytes. One with the 200 groups that Microsoft Entra may list has 11 KiB.
const MaxToken = 16 << 10
