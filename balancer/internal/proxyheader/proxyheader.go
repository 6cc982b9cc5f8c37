// Package proxyheader finds and parses the PROXY protocol header, version 1 or 2, at the start of a client's connection.
// It consumes no byte after the header, and has no state.
package proxyheader

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/halleycomet/halley/internal/web/clientip"
	"github.com/pires/go-proxyproto"
)

const (
	// maxV1Len is the longest header of version 1, by its specification.
	maxV1Len = 107
	// maxV2Payload is the longest header of version 2 that is taken, without the fixed
	// part of 16 bytes. What proxies add beside the addresses, certificates included,
	// stays far below it.
	maxV2Payload = 4096
	v2FixedLen   = 16
	// MaxLen is the size of a buffer that holds any accepted header.
	MaxLen = v2FixedLen + maxV2Payload
)

var (
	v1Signature = []byte("PROXY ")
	v2Signature = proxyproto.SIGV2
)

// Status is the result of looking for a PROXY header at the start of the data.
type Status uint8

const (
	Incomplete Status = iota // more data is needed
	Absent                   // data begins with no such header
	Complete                 // the header is there
	Malformed                // the header is too long, or its line does not end in CRLF
)

// findEnd finds the end of a PROXY header, so that not a byte beyond it is read.
func findEnd(data []byte) (n int, s Status) {
	switch {
	case bytes.HasPrefix(data, v2Signature):
		if len(data) < v2FixedLen {
			return 0, Incomplete
		}
		length := int(binary.BigEndian.Uint16(data[14:v2FixedLen]))
		switch {
		case length > maxV2Payload:
			return 0, Malformed
		case len(data) < v2FixedLen+length:
			return 0, Incomplete
		}
		return v2FixedLen + length, Complete
	case bytes.HasPrefix(data, v1Signature):
		end := bytes.IndexByte(data[:min(len(data), maxV1Len)], '\n')
		switch {
		case end < 0 && len(data) < maxV1Len:
			return 0, Incomplete
		case end < 0, data[end-1] != '\r':
			return 0, Malformed
		}
		return end + 1, Complete
	case bytes.HasPrefix(v2Signature, data), bytes.HasPrefix(v1Signature, data):
		return 0, Incomplete
	}
	return 0, Absent
}

// Parse parses a complete header and returns the client's address. The address is invalid if the
// header has no TCP source: the proxy connected on its own behalf, or the client reached it over a Unix
// socket.
func Parse(header []byte) (client netip.AddrPort, err error) {
	r := bufio.NewReaderSize(bytes.NewReader(header), MaxLen)
	h, err := proxyproto.Read(r)
	if err != nil {
		return client, err
	}
	if r.Buffered() > 0 {
		return client, errors.New("unexpected bytes after the header")
	}
	if h.Command.IsLocal() {
		return client, nil
	}
	switch a := h.SourceAddr.(type) {
	case *net.UnixAddr:
		return client, nil
	case *net.TCPAddr:
		client = netip.AddrPortFrom(clientip.Normalize(a.AddrPort().Addr()), a.AddrPort().Port())
		if ip := client.Addr(); !ip.IsValid() || ip.IsUnspecified() || ip.IsMulticast() {
			return netip.AddrPort{}, fmt.Errorf("%v cannot be the address of a client", ip)
		}
		return client, nil
	default:
		return client, fmt.Errorf("unexpected protocol %v instead of TCP", h.TransportProtocol)
	}
}
