package proxyheader

import (
	"bytes"
	"encoding/binary"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/pires/go-proxyproto"
)

// binaryHeader is a header of version 2.
func binaryHeader(command, family byte, body ...[]byte) string {
	var all []byte
	for _, b := range body {
		all = append(all, b...)
	}
	h := append([]byte("\r\n\r\n\x00\r\nQUIT\n"), command, family)
	return string(append(binary.BigEndian.AppendUint16(h, uint16(len(all))), all...))
}

var (
	tcp4 = []byte{203, 0, 113, 7, 192, 0, 2, 1, 0x30, 0x39, 0x01, 0xbb}
	tcp6 = append(append(append([]byte{}, net.ParseIP("2001:db8::7")...), net.ParseIP("2001:db8::1")...), 0x30, 0x39, 0x01, 0xbb)
	path = make([]byte, 216)
	tlvs = []byte{0x04, 0, 3, 'a', 'b', 'c', 0x20, 0, 5, 1, 0, 0, 0, 0}
)

func TestProxyHeaders(t *testing.T) {
	const client4, client6 = "203.0.113.7:12345", "[2001:db8::7]:12345"
	for _, tc := range []struct {
		name, header, want string // want: the client; "local", or "malformed"
	}{
		{"v1 TCP4", "PROXY TCP4 203.0.113.7 192.0.2.1 12345 443\r\n", client4},
		{"v1 TCP6", "PROXY TCP6 2001:db8::7 2001:db8::1 12345 443\r\n", client6},
		{"v1 TCP6 of an IPv4 address", "PROXY TCP6 ::ffff:203.0.113.7 ::1 12345 443\r\n", client4},
		{"v1 UNKNOWN", "PROXY UNKNOWN\r\n", "local"},
		{"v1 UNKNOWN with addresses", "PROXY UNKNOWN ffff:f::1 ffff:f::2 65535 65535\r\n", "local"},
		{"v1 port 0", "PROXY TCP4 203.0.113.7 192.0.2.1 0 0\r\n", "203.0.113.7:0"},
		{"v1 LF alone", "PROXY TCP4 203.0.113.7 192.0.2.1 12345 443\n", "malformed"},
		{"v1 CR within", "PROXY TCP4 203.0.113.7\r 192.0.2.1 12345 443\r\n", "malformed"},
		{"v1 two spaces", "PROXY TCP4  203.0.113.7 192.0.2.1 12345 443\r\n", "malformed"},
		{"v1 a tab", "PROXY TCP4\t203.0.113.7 192.0.2.1 12345 443\r\n", "malformed"},
		{"v1 a space at the end", "PROXY TCP4 203.0.113.7 192.0.2.1 12345 443 \r\n", "malformed"},
		{"v1 too few", "PROXY TCP4 203.0.113.7 192.0.2.1 12345\r\n", "malformed"},
		{"v1 too many", "PROXY TCP4 203.0.113.7 192.0.2.1 12345 443 1\r\n", "malformed"},
		{"v1 nothing", "PROXY \r\n", "malformed"},
		{"v1 another family", "PROXY UDP4 203.0.113.7 192.0.2.1 12345 443\r\n", "malformed"},
		{"v1 small letters", "PROXY tcp4 203.0.113.7 192.0.2.1 12345 443\r\n", "malformed"},
		{"v1 of the wrong family", "PROXY TCP4 2001:db8::7 2001:db8::1 12345 443\r\n", "malformed"},
		{"v1 of the other wrong family", "PROXY TCP6 203.0.113.7 192.0.2.1 12345 443\r\n", "malformed"},
		{"v1 an octet too large", "PROXY TCP4 203.0.113.256 192.0.2.1 12345 443\r\n", "malformed"},
		{"v1 octal", "PROXY TCP4 203.0.113.007 192.0.2.1 12345 443\r\n", "malformed"},
		{"v1 a zone", "PROXY TCP6 fe80::1%eth0 ::1 12345 443\r\n", "malformed"},
		{"v1 a port too large", "PROXY TCP4 203.0.113.7 192.0.2.1 65536 443\r\n", "malformed"},
		{"v1 a signed port", "PROXY TCP4 203.0.113.7 192.0.2.1 +1 443\r\n", "malformed"},
		{"v1 a port with zeroes", "PROXY TCP4 203.0.113.7 192.0.2.1 0080 443\r\n", "malformed"},
		{"v1 no address", "PROXY TCP4 0.0.0.0 192.0.2.1 12345 443\r\n", "malformed"},
		{"v1 many are meant", "PROXY TCP4 224.0.0.1 192.0.2.1 12345 443\r\n", "malformed"},
		{"v1 without an end", "PROXY TCP4 " + strings.Repeat("1", 200), "malformed"},
		{"v2 TCP4", binaryHeader(0x21, 0x11, tcp4), client4},
		{"v2 TCP6", binaryHeader(0x21, 0x21, tcp6), client6},
		{"v2 with more", binaryHeader(0x21, 0x11, tcp4, tlvs), client4},
		{"v2 with as much as may be", binaryHeader(0x21, 0x11, tcp4, make([]byte, maxV2Payload-len(tcp4))), client4},
		{"v2 with too much", binaryHeader(0x21, 0x11, tcp4, make([]byte, maxV2Payload-len(tcp4)+1)), "malformed"},
		{"v2 LOCAL", binaryHeader(0x20, 0x00), "local"},
		{"v2 LOCAL with an address", binaryHeader(0x20, 0x11, tcp4), "local"},
		{"v2 LOCAL with anything", binaryHeader(0x20, 0x00, tlvs), "local"},
		{"v2 a socket of the file system", binaryHeader(0x21, 0x31, path), "local"},
		{"v2 UDP", binaryHeader(0x21, 0x12, tcp4), "malformed"},
		{"v2 no family", binaryHeader(0x21, 0x00, tcp4), "malformed"},
		{"v2 an unknown family", binaryHeader(0x21, 0x41, tcp4), "malformed"},
		{"v2 an unknown transport", binaryHeader(0x21, 0x13, tcp4), "malformed"},
		{"v2 an unknown command", binaryHeader(0x22, 0x11, tcp4), "malformed"},
		{"v2 of version 1", binaryHeader(0x11, 0x11, tcp4), "malformed"},
		{"v2 an address too short", binaryHeader(0x21, 0x21, tcp4), "malformed"},
		{"v2 no address", binaryHeader(0x21, 0x11), "malformed"},
		{"v2 no client", binaryHeader(0x21, 0x11, make([]byte, 12)), "malformed"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			// However it comes in pieces, and whatever follows it.
			for cut := range len(tc.header) {
				if n, status := findEnd([]byte(tc.header[:cut])); status == Absent || status == Complete {
					t.Fatalf("%d bytes of it are %d, %v", cut, n, status)
				}
			}
			n, status := findEnd([]byte(tc.header + "GET / HTTP/1.1\r\n"))
			got := "malformed"
			if status == Complete {
				if n != len(tc.header) {
					t.Fatalf("it ends at %d, not at %d", n, len(tc.header))
				}
				switch client, err := Parse([]byte(tc.header)); {
				case err != nil:
				case client.IsValid():
					got = client.String()
				default:
					got = "local"
				}
			} else if status != Malformed {
				t.Fatalf("is %v", status)
			}
			if got != tc.want {
				t.Errorf("%s, want %s", got, tc.want)
			}
		})
	}
	for _, other := range []string{"GET / HTTP/1.1\r\n", "PROXYTCP4", "PROPFIND", "\x16\x03\x01", "\r\n\r\n\x00\r\nquit\n"} {
		if _, status := findEnd([]byte(other)); status != Absent {
			t.Errorf("%q is %v", other, status)
		}
	}
}

// For any input, more data does not move the end of a header, a header is within its version's limit, and a client
// address is valid. The balancer's own headers parse back to the same client.
func FuzzProxyHeader(f *testing.F) {
	f.Add([]byte("PROXY TCP4 203.0.113.7 192.0.2.1 12345 443\r\nGET /"))
	f.Add([]byte("PROXY UNKNOWN\r\n"))
	f.Add([]byte(binaryHeader(0x21, 0x11, tcp4, tlvs)))
	f.Add([]byte(binaryHeader(0x21, 0x21, tcp6)))
	f.Add([]byte(binaryHeader(0x20, 0x00)))
	f.Fuzz(func(t *testing.T, data []byte) {
		n, status := findEnd(data)
		if status != Complete {
			if n != 0 {
				t.Fatalf("%d bytes of %v", n, status)
			}
			return
		}
		if n < 8 || n > len(data) || n > v2FixedLen+maxV2Payload || (data[0] == 'P' && n > maxV1Len) {
			t.Fatalf("a header of %d bytes", n)
		}
		if again, status := findEnd(append(bytes.Clone(data), 'x')); again != n || status != Complete {
			t.Fatalf("%d, then %d %v", n, again, status)
		}
		if _, status := findEnd(data[:n-1]); status != Incomplete {
			t.Fatalf("without its last byte it is %v", status)
		}
		client, err := Parse(data[:n])
		if err != nil || !client.IsValid() {
			return
		}
		if ip := client.Addr(); ip.IsUnspecified() || ip.IsMulticast() || ip.Is4In6() || ip.Zone() != "" {
			t.Fatalf("the client is %v", client)
		}
		for _, version := range []upstream.ProxyVersion{upstream.ProxyV1, upstream.ProxyV2} {
			ours, err := upstream.Origin{Client: client, At: netip.MustParseAddrPort("192.0.2.1:1")}.Header(version)
			if err != nil {
				t.Fatal(err)
			}
			if got, err := Parse(ours); err != nil || got != client {
				t.Fatalf("%s: %v became %v, %v", version, client, got, err)
			}
		}
	})
}

// The first bytes show whether there is a PROXY header, and where it ends.
func TestFindEnd(t *testing.T) {
	binary := func(length int, body string) string {
		return string(v2Signature) + "\x21\x11" + string([]byte{byte(length >> 8), byte(length)}) + body
	}
	for _, c := range []struct {
		data   string
		n      int
		status Status
	}{
		{"", 0, Incomplete},
		{"PRO", 0, Incomplete},
		{"POST / HTTP/1.1\r\n", 0, Absent},
		{"PROXY UNKNOWN\r\nGET", 15, Complete},
		{"PROXY UNKNOWN\nGET", 0, Malformed},
		{"PROXY " + strings.Repeat("x", maxV1Len), 0, Malformed},
		{"PROXY " + strings.Repeat("x", maxV1Len-7), 0, Incomplete},
		{string(v2Signature[:5]), 0, Incomplete},
		{binary(12, "")[:15], 0, Incomplete},
		{binary(12, "12345678901"), 0, Incomplete},
		{binary(12, "123456789012GET"), 28, Complete},
		{binary(maxV2Payload, ""), 0, Incomplete},
		{binary(maxV2Payload+1, ""), 0, Malformed},
	} {
		if n, status := findEnd([]byte(c.data)); n != c.n || status != c.status {
			t.Errorf("%.40q: %d, %d; want %d, %d", c.data, n, status, c.n, c.status)
		}
	}
}

// Both addresses of a header are of one family.
func TestOriginHeader(t *testing.T) {
	at := netip.MustParseAddrPort
	for _, c := range []struct {
		o    upstream.Origin
		want proxyproto.AddressFamilyAndProtocol
	}{
		{upstream.Origin{}, proxyproto.UNSPEC},
		{upstream.Origin{Client: at("1.2.3.4:5")}, proxyproto.UNSPEC},
		{upstream.Origin{Client: at("1.2.3.4:5"), At: at("5.6.7.8:80")}, proxyproto.TCPv4},
		{upstream.Origin{Client: at("1.2.3.4:5"), At: at("[::1]:80")}, proxyproto.TCPv6},
		{upstream.Origin{Client: at("[::2]:5"), At: at("5.6.7.8:80")}, proxyproto.TCPv6},
	} {
		text, err := c.o.Header(upstream.ProxyV2)
		if err != nil || len(text) < v2FixedLen || proxyproto.AddressFamilyAndProtocol(text[13]) != c.want {
			t.Errorf("%+v: %x %v", c.o, text, err)
		}
	}
}
