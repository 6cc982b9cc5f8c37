package cli

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/internal/units"
)

// Typical gives the order of magnitude of a duration whose default does not show it, because it is 0. It decides
// which bare numbers cause a warning.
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
		n, err := strconv.ParseInt(strings.TrimSpace(set.written), 10, 64)
		if err == nil && set.unit == "DURATION" && mayMeanSeconds(n, set.typical) {
			all = append(all, set.from.label+": "+describeBareNumber(n))
		}
	}
	return all
}

// warnOfQuotes finds the quotes that a shell would have removed, but that docker run --env-file keeps. It does not show the value.
func (s *Settings) warnOfQuotes(variable string, lookup func(string) (string, bool)) {
	text, _ := lookup(variable)
	text = strings.TrimSpace(text)
	isQuoted := len(text) >= 2 && text[0] == text[len(text)-1] && (text[0] == '"' || text[0] == '\'')
	if isQuoted {
		s.tolerated = append(s.tolerated, fmt.Errorf("%s: the quotes around the value count as part of it; remove them", variable))
	}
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

// mayMeanSeconds reports whether seconds are a plausible reading of a bare number, for a setting with this usual value.
func mayMeanSeconds(n int64, usual time.Duration) bool {
	const minute, day, century = 60, 24 * 3600, 100 * 365 * 24 * 3600
	switch {
	case n <= 0:
		return false
	case usual >= time.Hour: // retention and the like, which others measure in seconds
		return n <= century
	case n%1000 == 0 && n%day != 0: // whole seconds, as CometD's options have them
		return false
	case usual >= 10*time.Second: // a timeout, which may be set very high to turn it off
		return n <= 30*day
	}
	return n <= max(minute, 2*minute*int64(usual/time.Second))
}

// describeBareNumber says what a number without a unit means, and how to write each of its readings.
func describeBareNumber(n int64) string {
	taken, meant := time.Duration(n)*time.Millisecond, time.Duration(n)*time.Second
	return fmt.Sprintf("%d without a unit is milliseconds, so this is %s; write %s for %s, or %s to keep the value",
		n, units.DurationInWords(taken), units.FormatDuration(meant), units.DurationInWords(meant), units.FormatDuration(taken))
}

// LogWarnings writes the warnings about a server's settings to its log. If the log would leave them out, it prints them.
func (c Call) LogWarnings(log *zap.Logger) {
	for _, text := range c.warnings {
		if log.Core().Enabled(zap.WarnLevel) {
			log.Warn("settings applied with warnings", zap.String("warning", text))
		} else {
			c.warn(text)
		}
	}
}

// Sister is another program that often runs in the same environment.
type Sister struct {
	// Name is the name of the program.
	Name string
	// Variables are those of its settings.
	Variables []string
	// Secrets are those of its secrets. They cause no warning, because a cluster's keys are usually in one file that all
	// its programs get.
	Secrets []string
}

// warningPrinter returns a function that prints warnings to stderr.
func (p *Program) warningPrinter(command string, call Call) func(string) {
	return func(text string) { fmt.Fprintf(call.Stderr, "%s %s: warning: %s\n", p.Name, command, text) }
}

// composeVariables are variables that docker-compose.yml reads itself.
var composeVariables = []string{"HALLEY_PORT", "HALLEY_ADMIN_PORT", "HALLEY_IMAGE", "HALLEY_VERSION"}

// serviceVariable matches the NAME=VALUE that Kubernetes gives each pod for a Service such as halley-store.
var serviceVariable = regexp.MustCompile(`^\w+_(SERVICE_HOST=|SERVICE_PORT(_\w+)?=|PORT=(tcp|udp|sctp)://|PORT_\d+_(TCP|UDP|SCTP)(_PROTO|_PORT|_ADDR)?=)`)

// warnUnusedEnvVars warns about variables that look like settings but that the program does not read, because one may have been
// meant to protect a server. These are not errors, since programs may share the environment. A tool should not repeat warnings
// on every call, so it names only the variables that have almost the name of a known one.
func (p *Program) warnUnusedEnvVars(cmd Command, call Call, warn func(string)) {
	if len(call.Environ) == 0 {
		return
	}
	self := p.AsSister()
	known := slices.Concat(self.Variables, self.Secrets)
	expected := slices.Concat(known, composeVariables, p.Sister.Secrets)
	hasMainSettings := cmd.Name == p.Default || cmd.Name == configCommandName
	var sisters []string
	for _, v := range call.Environ {
		name, value, _ := strings.Cut(v, "=")
		switch {
		case value == "", !strings.HasPrefix(name, envPrefix), slices.Contains(expected, name), serviceVariable.MatchString(v):
		case slices.Contains(p.Sister.Variables, name):
			sisters = append(sisters, name)
		case closestName(name, known) != "":
			warn("unknown variable " + name + "; did you mean " + closestName(name, known) + "?")
		case hasMainSettings, cmd.Server:
			warn("unknown variable " + name + " is ignored; " + p.Name + " " + p.Default + " --help names the settings")
		}
	}
	if len(sisters) > 0 && hasMainSettings {
		slices.Sort(sisters)
		warn(fmt.Sprintf("%s ignores these settings of %s: %s", p.Name, p.Sister.Name, strings.Join(sisters, ", ")))
	}
}

// AsSister describes the program to its sister, with all variables that it reads.
func (p *Program) AsSister() Sister {
	self := Sister{Name: p.Name}
	for _, cmd := range p.allCommands() {
		for _, set := range cmd.declaredSettings().list {
			for _, name := range set.names {
				switch v := Variable(name); {
				case set.noEnv, slices.Contains(self.Variables, v), slices.Contains(self.Secrets, v):
				case set.secret:
					self.Secrets = append(self.Secrets, v, v+"_FILE", v+"_AUTO_FILE")
				default:
					self.Variables = append(self.Variables, v)
				}
			}
		}
	}
	return self
}
