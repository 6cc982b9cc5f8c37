package cli

import (
	"errors"
	"strings"
)

// borrowing describes settings for which another program has variables of its own.
type borrowing struct {
	names   []string
	allowed func(variable func(name string) string) bool
	refusal string
}

// Borrow marks settings whose variables are split between two programs. A setting's first variable (for its
// former name, if it has one) belongs to this program, and the rest to the other. Both may run in one
// environment, so the other program's variables are used only if no other source has the setting, and if
// allowed returns true. allowed is called after everything else has been read, and can look up variables.
// If it returns false, a warning lists the ignored variables with the refusal.
func (s *Settings) Borrow(names []string, allowed func(variable func(name string) string) bool, refusal string) {
	for _, name := range names {
		s.mustFind(name).borrows = true
	}
	s.borrowings = append(s.borrowings, borrowing{names, allowed, refusal})
}

// applyOtherProgramEnv applies the other program's variables where they are allowed.
func (s *Settings) applyOtherProgramEnv(src source, env, file map[string]rawValue) error {
	variable := func(name string) string {
		value, _ := src.env(name)
		return value
	}
	var errs []error
	for _, b := range s.borrowings {
		allowed := b.allowed(variable)
		var left []string
		for _, name := range b.names {
			set, theirs := s.mustFind(name), env[name]
			switch {
			case !theirs.borrowed:
			case set.from.label != "" || set.unreadable:
				if f := file[name]; f.at.label != "" && f.at == set.from && !set.sameValue(f, theirs) {
					src.warnf("%s and %s are the same setting but differ; using %[1]s", f.at.label, theirs.at.label)
				}
			case allowed:
				errs = append(errs, set.applySources(theirs))
			default:
				left = append(left, theirs.at.label)
			}
		}
		if len(left) > 0 {
			src.warnf("%s: %s", strings.Join(left, ", "), b.refusal)
		}
	}
	return errors.Join(errs...)
}
