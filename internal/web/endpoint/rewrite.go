package endpoint

import "github.com/halleycomet/halley/bayeux"

// RewriteAdvice is the field of a connect's advice in which a balancer says that it has shortened the timeout. A timeout of 0
// from the client itself would show that its last poll has failed. Other servers ignore the field.
const RewriteAdvice = "halley.rewrite"

// The values of [RewriteAdvice].
const (
	// Hurried marks a client's poll in a drain or a rebalancing.
	Hurried bayeux.RawJSON = `"hurried"`
	// Resent marks a stopping balancer's copy of a held poll. The client gets the messages of both responses.
	Resent bayeux.RawJSON = `"resent"`
)
