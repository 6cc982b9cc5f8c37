// Package installed lets a comet tell the policies of package access from a program's own, so that neither replaces the other.
// The types that policies embed have no exported methods, which would become part of the public API.
//
// The package has no goroutines, no locks and no state.
package installed

// Mark identifies one access policy by its address. The policy embeds it, so every type that embeds the policy has it too.
type Mark struct {
	_ byte // Variables without a size may share one address.
}

func (m *Mark) mark() *Mark { return m }

// MarkOf returns the mark of the access policy that a policy is or embeds, or nil.
func MarkOf(policy any) *Mark {
	if marked, ok := policy.(interface{ mark() *Mark }); ok {
		return marked.mark()
	}
	return nil
}

// Checks is embedded by the types in which Halley's own packages give an access policy to a comet.
type Checks struct{}

func (Checks) isInstalled() {}

// Is reports whether a policy embeds [Checks].
func Is(policy any) bool {
	_, ok := policy.(interface{ isInstalled() })
	return ok
}

// SameClaims is the key of a value by which a comet marks a /meta/token that must not change the session's claims.
type SameClaims struct{}

// DenialsAttribute names the attribute of a session that holds its [Denials], if it has any.
const DenialsAttribute = "halley.access.denials"

// Denials is what an access policy remembers of the subscribes that it has denied to a session.
type Denials interface {
	// Forget is called when the client has subscribed to the channel or unsubscribed from it.
	Forget(channel string)
}
