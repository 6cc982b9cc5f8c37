package cli

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Typical gives the order of magnitude of a duration whose default does not show it, because it is 0. A bare number
// far below that causes a warning.
func (set *Setting) Typical(d time.Duration) *Setting {
	set.typical = d
	return set
}

// Warnings lists the tolerated mistakes: doubts, those that only config --check fails on, and bare numbers that look like seconds.
// They are printed at startup; whoever reloads settings should log them.
func (s *Settings) Warnings() (all []string) {
	for _, err := range s.tolerated {
		all = append(all, err.Error())
	}
	for _, set := range s.list {
		if n, err := strconv.ParseInt(strings.TrimSpace(set.written), 10, 64); err == nil && looksLikeSeconds(n, set.typical) {
			all = append(all, fmt.Sprintf("%s: %d without a unit is milliseconds; write %[2]ds for seconds, or %[2]dms", set.from.label, n))
		}
	}
	return all
}

// warnUnlessStrict returns err for config --check, and otherwise keeps it as a warning. This is for mistakes with which
// programs have always started.
func (s *Settings) warnUnlessStrict(err error) error {
	if s.strict {
		return err
	}
	s.tolerated = append(s.tolerated, err)
	return nil
}

// looksLikeSeconds reports whether n milliseconds are implausibly short for a setting with this usual value.
func looksLikeSeconds(n int64, usual time.Duration) bool {
	switch {
	case n <= 0 || usual < time.Second:
		return false
	case n%1000 == 0 && usual < time.Hour:
		return false // whole seconds, as CometD's options have them
	}
	return n <= 60 || n <= usual.Milliseconds()/100
}

// Sister is another program that often runs in the same environment.
type Sister struct {
	// Name is the name of the program.
	Name string
	// Variables are the variables that only the sister reads.
	Variables []string
}

// warningPrinter returns a function that prints warnings to stderr.
func (p *Program) warningPrinter(command string, call Call) func(string) {
	return func(text string) { fmt.Fprintf(call.Stderr, "%s %s: warning: %s\n", p.Name, command, text) }
}

// composeVariables are variables that docker-compose.yml reads itself.
var composeVariables = []string{"HALLEY_PORT", "HALLEY_ADMIN_PORT", "HALLEY_IMAGE", "HALLEY_VERSION"}

// warnUnusedEnvVars warns about variables that look like settings but that the program does not read: those with
// almost the name of a known one, and settings of its sister. These are not errors, since programs may
// share the environment.
func (p *Program) warnUnusedEnvVars(command string, call Call) {
	if len(call.Environ) == 0 {
		return
	}
	warn, known := p.warningPrinter(command, call), p.Variables()
	var sisters []string
	for _, v := range call.Environ {
		name, value, _ := strings.Cut(v, "=")
		switch {
		case value == "" || !strings.HasPrefix(name, envPrefix) || slices.Contains(known, name) || slices.Contains(composeVariables, name):
		case slices.Contains(p.Sister.Variables, name):
			sisters = append(sisters, name)
		default:
			if near := closestName(name, known); near != "" {
				warn("unknown variable " + name + "; did you mean " + near + "?")
			}
		}
	}
	// The other commands are tools, which should not repeat this warning on every call.
	if len(sisters) > 0 && (command == p.Default || command == configCommandName) {
		slices.Sort(sisters)
		warn(fmt.Sprintf("%s ignores these settings of %s: %s", p.Name, p.Sister.Name, strings.Join(sisters, ", ")))
	}
}

// Variables lists all variables that the program reads.
func (p *Program) Variables() []string {
	var names []string
	for _, cmd := range p.allCommands() {
		for _, name := range cmd.declaredSettings().envVarNames() {
			if !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	return names
}

func (s *Settings) envVarNames() []string {
	var names []string
	for _, set := range s.list {
		if set.noEnv {
			continue
		}
		for _, name := range set.names {
			names = append(names, Variable(name))
			if set.secret {
				names = append(names, Variable(name)+"_FILE", Variable(name)+"_AUTO_FILE")
			}
		}
	}
	return names
}
