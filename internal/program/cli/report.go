package cli

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/halleycomet/halley/internal/invalid"
)

// Report collects validation errors and adds where each setting was given. It ignores settings that could
// not be parsed, since their variables do not hold what the user wrote. An [invalid.Doubt] becomes a warning.
type Report struct {
	settings *Settings
	errs     []error
	reported map[string]bool // settings that an earlier check has reported
}

// NewReport begins a report of these settings.
func NewReport(s *Settings) *Report {
	return &Report{settings: s, reported: make(map[string]bool)}
}

// Strict reports whether the report is for config --check. That also lists the mistakes in other files of which the
// running program only warns.
func (r *Report) Strict() bool { return r.settings.strict }

// Err returns everything reported, or nil.
func (r *Report) Err() error { return errors.Join(r.errs...) }

// Add reports what is wrong with a setting, splitting joined errors. An error made by [invalid.Entry] is
// reported at the line of that entry. A nil err reports nothing.
func (r *Report) Add(setting string, err error) {
	for _, bad := range invalid.Of(setting, err) {
		r.add(bad)
		r.reported[setting] = true
	}
}

func (r *Report) add(bad *invalid.Error) {
	at := position{label: bad.Setting}
	if set := r.settings.find(bad.Setting); set != nil {
		if set.unreadable {
			return
		}
		at = set.positionOf(bad.Entry)
	}
	if invalid.IsDoubt(bad) {
		r.settings.tolerated = append(r.settings.tolerated, &mistake{at, bad})
		return
	}
	r.errs = append(r.errs, &mistake{at, bad})
}

// Lint checks the value of a setting, or each entry of a list, for mistakes that a program only warns of, but config
// --check fails on. It skips a setting that has been reported, so call it last.
func (r *Report) Lint(setting string, check func(value string) error) {
	set := r.settings.mustFind(setting)
	if set.unreadable || r.reported[setting] {
		return
	}
	values := []string{set.get()}
	if set.isList {
		values = splitList(set.get())
	}
	for i, value := range values {
		if err := check(value); err != nil {
			r.errs = append(r.errs, r.settings.warnUnlessStrict(mistakeAt(set.positionOf(i+1), setting, err)))
			r.reported[setting] = true
		}
	}
}

// Warn reports something that is allowed, but that the user may not intend.
func (r *Report) Warn(text string) {
	r.settings.tolerated = append(r.settings.tolerated, errors.New(text))
}

// Required reports a setting that has no value, with what it is needed for.
func (r *Report) Required(setting, what string) {
	if !r.settings.isUnreadable(setting) {
		r.reported[setting] = true
		r.errs = append(r.errs, fmt.Errorf("--%s is required: %s", setting, what))
	}
}

// Addr reports an address that is not HOST:PORT or :PORT.
func (r *Report) Addr(setting, addr string) { r.Add(setting, checkAddr(addr)) }

// MissingSecret reports a secret that is not there, with what it is needed for.
func (r *Report) MissingSecret(variable string, needed []string) {
	r.errs = append(r.errs, fmt.Errorf("%s: missing, but required for addresses that are not loopback: %s", variable, strings.Join(needed, ", ")))
}

// All reports the errors of a Validate method, each an [invalid.Error]. names translates its names
// of settings to those of the program. Settings with mistakes that were reported before are skipped.
func (r *Report) All(err error, names map[string]string) {
	var found []string
	for _, one := range invalid.Split(err) {
		bad, ok := errors.AsType[*invalid.Error](one)
		if !ok {
			r.errs = append(r.errs, one)
			continue
		}
		setting := cmp.Or(names[bad.Setting], bad.Setting)
		if !r.reported[setting] {
			r.add(&invalid.Error{Setting: setting, Entry: bad.Entry, Err: bad.Err})
		}
		found = append(found, setting)
	}
	for _, setting := range found {
		r.reported[setting] = true
	}
}

func checkAddr(addr string) error {
	_, port, err := net.SplitHostPort(addr)
	if err != nil {
		return fmt.Errorf("%q is not HOST:PORT or :PORT", addr)
	}
	if n, err := strconv.Atoi(port); err != nil || n < 0 || n > 65535 {
		return fmt.Errorf("%q: port %q is not 0 to 65535", addr, port)
	}
	return nil
}
