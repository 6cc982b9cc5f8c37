//go:build e2e

package relay

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"reflect"
	"testing"
)

// A message ends in one of these ways for its receiver.
const (
	whole   = "whole"
	cut     = "cut"
	stalled = "stalled"
	// unsent means that the connection failed while the client was still writing its request.
	unsent = "unsent"
)

// response is what a client has received. Its body is decompressed, and in the form of [describe].
type response struct {
	status   int
	encoding string
	location string
	body     string
	ending   string
}

// receipt is what the application has received. A field is empty if the application has not read that part.
type receipt struct {
	head string // This is the method and the target.
	body string // This is in the form of [describe], or else "cut".
}

// outcome is what both ends of an exchange have received.
type outcome struct {
	response response
	receipt  receipt
	header   http.Header
	err      error
}

// describe returns a body's size and hash, in the form that the application prints.
func describe(body string) string {
	hash := sha256.Sum256([]byte(body))
	return fmt.Sprintf("%d bytes, hash %x", len(body), hash[:8])
}

// compare checks both outcomes against the expected one, so that two equal failures do not pass. What differs from
// server to server, such as the headers, must be the same in both outcomes.
func compare(t *testing.T, e exchange, direct, relayed outcome) {
	t.Helper()
	if e.hasServersOwnBody && direct.response.ending == whole {
		e.response.body = direct.response.body
	}
	hasKnownFlaw := e.directFlaw != nil && direct.response == *e.directFlaw
	if hasKnownFlaw {
		t.Logf("directly, the client got %+v", direct.response)
		direct.response = e.response
	}
	for way, got := range map[string]outcome{"directly": direct, "through the balancer": relayed} {
		if got.response != e.response {
			t.Errorf("%s, the client got %+v (error: %v), want %+v", way, got.response, got.err, e.response)
		}
		if got.receipt != e.receipt {
			t.Errorf("%s, the application got %+v, want %+v", way, got.receipt, e.receipt)
		}
	}
	if t.Failed() {
		t.FailNow()
	}
	got := endToEnd(relayed.header)
	want := endToEnd(direct.header)
	if want != nil && !reflect.DeepEqual(got, want) {
		t.Fatalf("through the balancer, the client got the headers %v, want %v", got, want)
	}
}

// endToEnd returns the headers that a proxy must leave as they are. The balancer adds a request ID, and may give a
// length to a short response that came in chunks.
func endToEnd(header http.Header) http.Header {
	header = header.Clone()
	for _, name := range []string{"Connection", "Keep-Alive", "Content-Length", "Date", "X-Request-Id"} {
		header.Del(name)
	}
	return header
}
