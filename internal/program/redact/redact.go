// Package redact hides the credentials of URLs in what is printed: passwords, the values of parameters,
// and clientIds. Unlike [net/url.URL.Redacted], it also works on URLs that do not parse, which are the ones that errors quote.
//
// The package has no goroutines, no locks and no state.
package redact

import (
	"regexp"
	"strings"
)

// hidden stands for a secret, as in package net/url.
const hidden = "xxxxx"

// inText matches a URL from its :// to the last @ of the word, with the password as the second group. An escape is
// taken whole, so that JSON stays JSON.
var inText = regexp.MustCompile(`(://[^\s"\\/:\[]*:)((?:[^\s"\\]|\\[^n])+)@`)

// withoutScheme matches user:password@host:port at the start of a word. The port tells it from other text with an @.
var withoutScheme = regexp.MustCompile(`((?:^|[\s"=])[^\s"\\/:@=\[]+:)[^\s"\\/]+(@[\w.-]+:[0-9])`)

// portAndPath matches what only looks like a password, in http://host:8080/a@b.
var portAndPath = regexp.MustCompile(`^[0-9]+[/?#]`)

// fromFirstSlash matches a URL, or a path that a server's error page repeats, up to the end of its word. It leaves out the
// punctuation of the sentence around it.
var fromFirstSlash = regexp.MustCompile(`/[^\s"\\]*[^\s"'\\:,;.)\]>]`)

// Text hides the password and the values of the [Parameters] of each URL in text.
func Text(text string) string {
	text = hidePasswords(text)
	if !strings.Contains(text, "=") {
		return text
	}
	return fromFirstSlash.ReplaceAllStringFunc(text, hideParameters)
}

// URL hides the password and the values of the [Parameters] in what was given as one URL, even if it lacks the scheme or has spaces.
func URL(raw string) string { return hideParameters(hidePassword(raw)) }

func hideParameters(url string) string { return string(Parameters([]byte(url))) }

// hidePasswords hides the password of each URL in text.
func hidePasswords(text string) string {
	if !strings.Contains(text, "@") {
		return text
	}
	text = withoutScheme.ReplaceAllString(text, "${1}"+hidden+"${2}")
	return inText.ReplaceAllStringFunc(text, func(found string) string {
		parts := inText.FindStringSubmatch(found)
		if portAndPath.MatchString(parts[2]) && !strings.Contains(parts[2], "://") { // else another URL follows
			return found
		}
		return parts[1] + hidden + "@"
	})
}

// hidePassword hides the password of one URL.
func hidePassword(raw string) string {
	start := 0
	if i := strings.Index(raw, "://"); i >= 0 {
		start = i + len("://")
	}
	end := strings.LastIndexByte(raw, '@')
	if end < start {
		return raw
	}
	user, password, ok := strings.Cut(raw[start:end], ":")
	if !ok || strings.ContainsAny(user, "/[") || portAndPath.MatchString(password) {
		return raw
	}
	return raw[:start] + user + ":" + hidden + raw[end:]
}
