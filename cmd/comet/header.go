package main

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"
)

// ownHeaders are those that the transports must set themselves, besides Sec-WebSocket-*.
var ownHeaders = []string{"Accept-Encoding", "Connection", "Content-Length", "Content-Type", "Expect", "Transfer-Encoding", "Upgrade"}

// parseHeaders reads the values of --header. They may be secrets, so an error gives only their position.
func parseHeaders(lines []string) (http.Header, error) {
	header := http.Header{}
	var errs []error
	for i, line := range lines {
		if err := addHeader(header, line); err != nil {
			errs = append(errs, fmt.Errorf("--header number %d: %w", i+1, err))
		}
	}
	return header, errors.Join(errs...)
}

func addHeader(header http.Header, line string) error {
	name, value, _ := strings.Cut(line, ":")
	name, value = http.CanonicalHeaderKey(name), strings.TrimSpace(value)
	before := header.Get(name)
	switch {
	case !httpguts.ValidHeaderFieldName(name) || value == "":
		return errors.New("write it as 'Name: value', with the quotes")
	case !httpguts.ValidHeaderFieldValue(value):
		return errors.New("the value has a line break or another control character")
	case slices.Contains(ownHeaders, name) || strings.HasPrefix(name, "Sec-Websocket-"):
		return fmt.Errorf("%s is up to the transport", name)
	case name == "Host" && !httpguts.ValidHostHeader(value):
		return errors.New("the value of Host must be like example.com or example.com:8080")
	case before != "" && (name == "Host" || name == "Authorization"):
		return fmt.Errorf("%s can be given only once", name)
	case before != "" && name == "Cookie":
		header.Set(name, before+"; "+value)
	default:
		header.Add(name, value)
	}
	return nil
}
