package cli

import "slices"

// Guide is what a newcomer sees first in the help of a command with many settings.
type Guide struct {
	// Example is a few lines that show how to start the command, for the program's help.
	Example string
	// Common are the settings that most users need. The program's help has only these, and other lists begin with them.
	Common []Common
}

// Common is a setting with a description that fits on its line.
type Common struct{ Name, Brief string }

// Topic is a group of settings.
type Topic struct {
	Title string
	// Page is the page in docs/reference that explains them, if there is one.
	Page string
	// Settings are their names.
	Settings []string
}

// Topic begins a topic of the help, the example file and the manual. All settings that are declared from here to the next
// topic belong to it, in that order, except secrets.
func (s *Settings) Topic(title, page string) {
	s.topics = append(s.topics, Topic{Title: title, Page: page})
}

// Topics returns the topics in the order of their declaration.
func (s *Settings) Topics() []Topic { return s.topics }

// group is a heading of a list, and the settings below it.
type group struct {
	title    string
	settings []*Setting
}

// groupSettings returns each setting once: the common ones, then those of each topic, then any others.
func (g Guide) groupSettings(s *Settings) (groups []group, secrets []*Setting) {
	var taken []*Setting
	add := func(title string, names []string) {
		next := group{title: title}
		for _, name := range names {
			if set := s.find(name); set != nil && !slices.Contains(taken, set) {
				next.settings, taken = append(next.settings, set), append(taken, set)
			}
		}
		if len(next.settings) > 0 {
			groups = append(groups, next)
		}
	}
	var common []string
	for _, c := range g.Common {
		common = append(common, c.Name)
	}
	add("Common settings", common)
	for _, t := range s.topics {
		add(t.Title, t.Settings)
	}
	if len(groups) == 0 {
		add("Settings", s.Names())
	}
	add("Other settings", s.Names())
	return groups, slices.DeleteFunc(slices.Clone(s.list), func(set *Setting) bool { return !set.secret })
}
