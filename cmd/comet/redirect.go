package main

import (
	"errors"
	"net/url"

	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/internal/crowd"
)

// redirected returns an error with the URL that a server redirects to, or nil if it does not. The
// client does not follow redirects, which would send its token to a server that nobody has named.
func redirected(address string, err error) error {
	var status *client.StatusError
	if !errors.As(err, &status) || status.Location == "" || status.Location == address {
		return nil
	}
	if u, err := url.Parse(address); err == nil {
		address = u.Redacted()
	}
	return crowd.RedirectError{From: address, To: status.Location, Status: status.Status}
}
