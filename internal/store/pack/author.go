package pack

import (
	"crypto/sha256"
	"encoding/base64"
)

// AuthorSeparator begins the mark of an author. The rest of an origin has only letters and digits.
const AuthorSeparator = "~"

// AuthorMark ends the origin of a user's message whose sender is not that user, in a pack or in a record of its own. An erasure
// finds the message by it. Comets show whatever is stored as the sender, but never an origin. The mark is a hash, because a
// name can be longer than an origin.
func AuthorMark(user string) string {
	sum := sha256.Sum256([]byte(user))
	return AuthorSeparator + base64.RawURLEncoding.EncodeToString(sum[:12])
}
