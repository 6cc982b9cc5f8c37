package cli

import (
	"errors"
	"slices"
	"strings"
)

// A setting can have several names. All of them work as flag, variable and key of the file, but help
// and examples show only one. Messages about a value use the name by which it was set.

// Alias adds a name that another program had for the setting. If the variables of both names are set, the
// setting's own name wins.
func (s *Settings) Alias(name, other string) {
	set := s.mustFind(name)
	s.claimName(set, other)
	set.names = append(set.names, other)
}

// FormerName adds a name that this program had for the setting. If the variables of both names are set, the
// former name wins: in an environment shared by several programs, the other variable may be meant for
// another program.
func (s *Settings) FormerName(name, former string) {
	set := s.mustFind(name)
	s.claimName(set, former)
	set.names = append([]string{former}, set.names...)
}

// mustFind returns a setting that must exist.
func (s *Settings) mustFind(name string) *Setting {
	set := s.find(name)
	if set == nil {
		panic("cli: setting " + name + " is not declared")
	}
	return set
}

// claimName panics if another setting has the name, or reads the variable that belongs to it.
func (s *Settings) claimName(set *Setting, name string) {
	const file = "-file" // the variable of a secret's file
	for _, other := range s.list {
		for _, taken := range other.names {
			clashesWithFileVariable := (other.secret && taken+file == name) || (set.secret && name+file == taken)
			if taken == name || clashesWithFileVariable {
				panic("cli: setting " + name + " declared twice, as " + taken)
			}
		}
	}
}

// sameValue reports whether two names of a setting were given the same value.
func (set *Setting) sameValue(a, b rawValue) bool {
	if set.isList {
		return slices.Equal(splitList(a.texts...), splitList(b.texts...))
	}
	return a.texts[len(a.texts)-1] == b.texts[len(b.texts)-1]
}

// mergeAliases merges the values given by all names of a setting. It is a mistake if they differ.
func (s *Settings) mergeAliases(byName map[string]rawValue) (map[string]rawValue, error) {
	found := make(map[string]rawValue)
	var errs []error
	for _, set := range s.list {
		for _, name := range set.names {
			g, ok := byName[name]
			if !ok {
				continue
			}
			first, twice := found[set.name]
			switch {
			case !twice || g.err != nil: // reported with the setting
				found[set.name] = g
			case first.err == nil && !set.sameValue(first, g):
				both := position{first.at.label + ", " + g.at.label, first.at.line}
				errs = append(errs, mistakeAt(both, set.name, errors.New("are the same setting but have different values")))
			}
		}
	}
	return found, errors.Join(errs...)
}

// closestSetting returns the setting whose name is most like a word, or nil.
func (s *Settings) closestSetting(word string) *Setting {
	var names []string
	for _, set := range s.list {
		if !set.secret {
			names = append(names, set.names...)
		}
	}
	return s.find(closestName(word, names))
}

// Variable returns the environment variable for the name of a setting.
func Variable(name string) string {
	return envPrefix + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
}
