package main

import (
	"errors"
	"testing"

	"github.com/halleycomet/halley/bayeux/client"
)

func TestRedirected(t *testing.T) {
	for _, c := range []struct {
		address string
		err     error
		want    string
	}{
		{"http://a.example/cometd", &client.StatusError{Status: 308, Location: "https://a.example/cometd"}, "http://a.example/cometd redirects to https://a.example/cometd; use that URL"},
		{"http://me:secret@a.example/", &client.StatusError{Status: 308, Location: "https://a.example/"}, "http://me:xxxxx@a.example/ redirects to https://a.example/; use that URL"},
		{"http://a.example/", &client.StatusError{Status: 307, Location: "http://a.example/"}, ""}, // which would not help
		{"http://a/cometd", &client.StatusError{Status: 302, Location: "http://a/new/cometd/"}, "http://a/cometd redirects to http://a/new/cometd/; use that URL"},
		{"http://a/cometd", &client.StatusError{Status: 302, Location: "http://a/in;jsessionid=1?to=/cometd"}, "http://a/cometd redirects to http://a/in, which looks like a login page"},
		{"http://a.example/", &client.StatusError{Status: 404}, ""},
		{"http://a.example/", errors.New("no route"), ""},
		{"http://a.example/", nil, ""},
	} {
		got := ""
		if err := redirected(c.address, c.err); err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%s, %v: %q, want %q", c.address, c.err, got, c.want)
		}
	}
}
