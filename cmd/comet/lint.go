package main

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/halleycomet/halley/internal/channellint"
	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/program/startup"
)

// lintSettings warns of values that are valid, but cannot mean what their writer meant.
func lintSettings(r *cli.Report) {
	r.Lint("path", startup.LintPath)
	r.Lint("durable-channels", channellint.Check)
	r.Lint("presence-channels", channellint.Check)
	r.Lint("oort-channels", channellint.Check)
	r.Lint("backend-channels", channellint.Check)
	r.Lint("lazy-channels", func(entry string) error {
		name, _, _ := strings.Cut(entry, "=")
		return channellint.Check(name)
	})
	for _, setting := range []string{"url", "oort", "store", "backend-url", "jwt-jwks-file", "jwt-issuer", "jwt-audience"} {
		r.Lint(setting, lintURL)
	}
	for _, setting := range []string{"jwt-issuer", "jwt-audience", "jwt-fields", "user-claim"} {
		r.Lint(setting, lintName)
	}
	r.Lint("jwt-fields", func(field string) error {
		if strings.Contains(field, " ") {
			return fmt.Errorf("%q is one name with blanks in it: a list needs commas", field)
		}
		return nil
	})
}

var secondURL = regexp.MustCompile(`[\s;,][a-z]+://`)

// lintURL does not quote the URL, which may hold a password.
func lintURL(text string) error {
	if secondURL.MatchString(text) {
		return errors.New("several URLs are read as one; if the setting is a list, separate them with commas")
	}
	return nil
}

// lintName finds what YAML would have removed, but a flag or variable keeps.
func lintName(name string) error {
	if strings.Trim(name, " \t\"'[]") != name || strings.Contains(name, "\n") {
		return fmt.Errorf("%q is taken literally, with its quotes, brackets or white space", name)
	}
	return nil
}
