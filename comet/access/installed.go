package access

import (
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/internal/installed"
)

// installedPolicy is the policy as a comet gets it from Install. The Policy itself is no [comet.MovePolicy], because a type that
// embeds it would be one too, and would lose its own checks in a move.
type installedPolicy struct {
	*Policy
	installed.Checks
}

func (p installedPolicy) SaveLogin(s *comet.Session) (string, bool) { return p.Save(s) }

func (p installedPolicy) RestoreLogin(s *comet.Session, login string) bool {
	return p.Restore(s, login)
}
