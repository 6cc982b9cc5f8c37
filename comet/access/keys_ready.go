package access

import "errors"

// Ready returns an error while no client can log in, because the policy admits only tokens and has never had the
// provider's keys. Use it for the readiness check of a rolling update, which then keeps the comets that have keys.
// A nil Policy is ready.
func (p *Policy) Ready() error {
	if p == nil || p.provider == nil {
		return nil
	}
	admitsOnlyTokens := !p.cfg.Anonymous && p.cfg.Backend.Cookie() == ""
	if admitsOnlyTokens && p.provider.succeeded.Load() == 0 {
		return errors.New("no client can log in, because the identity provider's keys have not been fetched yet")
	}
	return nil
}
