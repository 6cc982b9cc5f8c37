package wsframe

import (
	"bytes"
	"crypto/sha1" //nolint:gosec // RFC 6455 wants it, and nothing is kept secret by it
	"encoding/base64"
	"strings"
)

// The headers of the opening handshake, written as RFC 6455 writes them, since some peers know no other
// spelling.
const (
	HeaderAccept     = "Sec-WebSocket-Accept"
	HeaderExtensions = "Sec-WebSocket-Extensions"
	HeaderKey        = "Sec-WebSocket-Key"
	HeaderProtocol   = "Sec-WebSocket-Protocol"
	HeaderVersion    = "Sec-WebSocket-Version"
)

// Version is the only version of the protocol.
const Version = "13"

// AcceptKey is the server's answer to a client's key. It proves that the handshake was understood
// (RFC 6455, 4.2.2).
func AcceptKey(key string) string {
	sum := sha1.Sum([]byte(key + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11")) //nolint:gosec // see above
	return base64.StdEncoding.EncodeToString(sum[:])
}

// HasToken reports whether any line of a comma-separated header contains token, ignoring case.
func HasToken[Line string | []byte](lines []Line, token string) bool {
	for _, line := range lines {
		for item := range strings.SplitSeq(string(line), ",") {
			if strings.EqualFold(strings.TrimSpace(item), token) {
				return true
			}
		}
	}
	return false
}

const (
	perMessageDeflate = "permessage-deflate"
	clientNoContext   = "client_no_context_takeover"
	serverNoContext   = "server_no_context_takeover"
)

// Negotiated is what both sides of a WebSocket have agreed on.
type Negotiated struct {
	Deflate bool // messages may be compressed
	// A side that keeps a compression context refers back to earlier messages, so decompressing one of its
	// messages requires all earlier ones.
	ClientContext, ServerContext bool
}

// ReadNegotiated reads the header Sec-WebSocket-Extensions of the answer to an upgrade. ok is false if
// there is an extension that this package does not know.
func ReadNegotiated(extensions string) (n Negotiated, ok bool) {
	for extension := range strings.SplitSeq(extensions, ",") {
		name, parameters, _ := strings.Cut(extension, ";")
		switch name = strings.TrimSpace(name); {
		case name == "":
			continue
		case !strings.EqualFold(name, perMessageDeflate) || n.Deflate:
			return Negotiated{}, false
		}
		n = Negotiated{Deflate: true, ClientContext: true, ServerContext: true}
		for parameter := range strings.SplitSeq(parameters, ";") {
			switch strings.ToLower(strings.TrimSpace(parameter)) {
			case clientNoContext:
				n.ClientContext = false
			case serverNoContext:
				n.ServerContext = false
			}
		}
	}
	return n, true
}

// OfferNoClientContext adds client_no_context_takeover to each permessage-deflate offer in a
// Sec-WebSocket-Extensions header. Servers then ask the client to keep no context, so that each of its
// messages can be decompressed on its own.
func OfferNoClientContext(extensions []byte) []byte {
	var offers []string
	for offer := range strings.SplitSeq(string(extensions), ",") {
		name, parameters, _ := strings.Cut(offer, ";")
		if strings.EqualFold(strings.TrimSpace(name), perMessageDeflate) && !strings.Contains(strings.ToLower(parameters), clientNoContext) {
			offer += "; " + clientNoContext
		}
		offers = append(offers, offer)
	}
	return []byte(strings.Join(offers, ","))
}

// KeepsContextAnyway reports whether a client with this User-Agent keeps its compression context although the response to its upgrade
// forbids that. Its second message could not be read, so it must get no compression. Jetty's client does so, from 9.4 to 12.1.
func KeepsContextAnyway(userAgent []byte) bool {
	return bytes.HasPrefix(userAgent, []byte("Jetty/"))
}
