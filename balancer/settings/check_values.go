package settings

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"time"

	"github.com/halleycomet/halley/balancer/internal/headers"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/invalid"
)

// This file has the rules for single values that package cli lacks.

// parses returns the rule that parse accepts a list.
func parses[T any](parse func([]string) (T, error)) func([]string) error {
	return func(list []string) error {
		_, err := parse(list)
		return err
	}
}

// eachParses returns the rule that parse accepts each entry of a list, so that an error has the line of its entry.
func eachParses[T any](parse func([]string) (T, error)) func([]string) error {
	return func(list []string) (all error) {
		for i, entry := range list {
			_, err := parse([]string{entry})
			all = errors.Join(all, invalid.Entry(i+1, err))
		}
		return all
	}
}

func checkPaths(list string) (all error) {
	for _, path := range splitPaths(list) {
		hasTrailingSlash := path != "/" && strings.HasSuffix(path, "/")
		if !strings.HasPrefix(path, "/") || hasTrailingSlash || strings.ContainsAny(path, "?# ") {
			all = errors.Join(all, fmt.Errorf("%q is not a path like /cometd", path))
		}
	}
	return all
}

func checkPagePath(path string) error {
	if !strings.HasPrefix(path, "/") || strings.ContainsAny(path, "# ") {
		return fmt.Errorf("%q is not a path like /health", path)
	}
	return nil
}

// checkDemoURL accepts an empty text, which means that there is no announcement.
func checkDemoURL(text string) error {
	u, err := url.Parse(text)
	isWebAddress := err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Host != ""
	if text != "" && !isWebAddress {
		return fmt.Errorf("%q is not a URL such as http://127.0.0.1:8080", text)
	}
	return nil
}

func checkDNSServer(addr string) error {
	host, port, err := net.SplitHostPort(addr)
	isAddress := err == nil && host != "" && port != ""
	if addr != "" && !isAddress {
		return fmt.Errorf("%q is not an address like 10.0.0.2:53", addr)
	}
	return nil
}

func checkCookieName(name string) error {
	if name != "" && (&bayeux.Cookie{Name: name}).Validate() != nil {
		return fmt.Errorf("%q is not a cookie name", name)
	}
	return nil
}

func checkPercent(n int) error {
	if n < 0 || n > 100 {
		return fmt.Errorf("%d is not between 0 and 100 percent", n)
	}
	return nil
}

func checkSources(list []string) error {
	_, err := upstream.ParseSources(list)
	if len(list) > 0 && !upstream.SupportsSources {
		err = errors.Join(err, errors.New("needs Linux"))
	}
	return err
}

// maxSocketPath is the maximum length of a Unix socket's path, less what is appended to it.
const maxSocketPath = 90

func checkSocketPath(path string) error {
	if len(path) > maxSocketPath {
		return fmt.Errorf("is %d bytes long, more than %d", len(path), maxSocketPath)
	}
	return nil
}

func checkPort(port int) error {
	if port < 0 || port > 65535 {
		return fmt.Errorf("%d is not a port", port)
	}
	return nil
}

func checkWholeSeconds(d time.Duration) error {
	if d < 0 || d%time.Second != 0 {
		return fmt.Errorf("%v is not a whole number of seconds", d)
	}
	return nil
}

func checkIDHeader(name string) error {
	if err := headers.CheckIDHeader(name); err != nil {
		return fmt.Errorf("%q %w", name, err)
	}
	return nil
}
