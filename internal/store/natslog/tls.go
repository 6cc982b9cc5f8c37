package natslog

import (
	"bufio"
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/halleycomet/halley/internal/net/netpoll"
	"github.com/halleycomet/halley/internal/net/strictdns"
)

var errStranger = errors.New("the other side does not know the cluster's secret")

// TLSConfig returns the configuration for both ends of a connection.
func TLSConfig(secrets []string) (*tls.Config, error) {
	if len(secrets) == 0 || slices.Contains(secrets, "") {
		return nil, errors.New("Halley's store needs the cluster's secret") //nolint:staticcheck // a name
	}
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{DNSNames: secretProofs(secrets, "key", public)}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		return nil, err
	}
	hello := secretProofs(secrets, "hello", nil)
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		Certificates:           []tls.Certificate{{Certificate: [][]byte{cert}, PrivateKey: private}},
		NextProtos:             hello,
		ClientAuth:             tls.RequireAnyClientCert,
		SessionTicketsDisabled: true,
		InsecureSkipVerify:     true, // VerifyConnection takes the place of authorities
		GetConfigForClient: func(caller *tls.ClientHelloInfo) (*tls.Config, error) {
			return nil, verifyProofs(hello, caller.SupportedProtos)
		},
		VerifyConnection: func(state tls.ConnectionState) error {
			if len(state.PeerCertificates) == 0 {
				return errStranger
			}
			peer := state.PeerCertificates[0]
			key, ok := peer.PublicKey.(ed25519.PublicKey)
			if !ok {
				return errStranger
			}
			return verifyProofs(secretProofs(secrets, "key", key), peer.DNSNames)
		},
	}, nil
}

// secretProofs returns an HMAC under each secret, short enough for a label of a host name.
func secretProofs(secrets []string, purpose string, data []byte) (all []string) {
	for _, secret := range secrets {
		mac := hmac.New(sha256.New, []byte(secret))
		mac.Write(append([]byte("halley store 1 "+purpose+"\x00"), data...))
		all = append(all, hex.EncodeToString(mac.Sum(nil)[:24]))
	}
	return all
}

func verifyProofs(own, shown []string) error {
	for _, a := range own {
		if slices.ContainsFunc(shown, func(b string) bool { return hmac.Equal([]byte(a), []byte(b)) }) {
			return nil
		}
	}
	return errStranger
}

// dialTimeout limits a dial with its greeting and handshake.
const dialTimeout = 2 * time.Second

// maxGreeting limits the first line of a server.
const maxGreeting = 32 << 10

// Dialer dials for a NATS client. It reads the server's greeting, which is never encrypted, and secures the connection
// if the server is Halley's. The client gets the connection to any other server untouched.
type Dialer struct {
	// Context ends a dial early. The NATS client passes none.
	Context context.Context
	// Secrets are the cloud's.
	Secrets []string
}

// Dial connects to a NATS server.
func (d Dialer) Dial(network, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(d.Context, dialTimeout)
	defer cancel()
	conn, err := strictdns.Dial(ctx, new(net.Dialer), network, addr)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	greeted, err := d.secureAfterGreeting(directConn{conn})
	if !stop() {
		err = ctx.Err()
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return greeted, nil
}

func (d Dialer) secureAfterGreeting(conn net.Conn) (net.Conn, error) {
	in := bufio.NewReaderSize(conn, maxGreeting)
	line, err := in.ReadSlice('\n')
	if err != nil {
		return nil, fmt.Errorf("no greeting from a NATS server: %w", err)
	}
	var info map[string]json.RawMessage
	if text, ok := bytes.CutPrefix(line, []byte("INFO ")); !ok || json.Unmarshal(text, &info) != nil {
		return nil, fmt.Errorf("no NATS server: it greets with %.40q", line)
	}
	if !strings.HasPrefix(string(info["server_name"]), `"`+NodePrefix) {
		rest, _ := in.Peek(in.Buffered())
		return withPrefix(conn, append(bytes.Clone(line), rest...)), nil
	}
	cfg, err := TLSConfig(d.Secrets)
	if err != nil {
		return nil, err
	}
	secure := tls.Client(conn, cfg)
	if err := secure.Handshake(); err != nil {
		return nil, fmt.Errorf("refused; does the store have the same HALLEY_OORT_SECRET? %w", err)
	}
	delete(info, "tls_required") // or the client would begin a second handshake
	text, err := json.Marshal(info)
	return withPrefix(secure, fmt.Appendf(nil, "INFO %s\r\n", text)), err
}

// directConn spares a comet that has few messages the cost of waking the runtime's monitor thread for each.
type directConn struct{ net.Conn }

func (c directConn) Read(p []byte) (int, error) { return netpoll.Read(c.Conn, p) }

func (c directConn) Write(p []byte) (int, error) { return netpoll.Write(c.Conn, p) }

// withPrefix returns a connection from which some bytes are read first.
func withPrefix(conn net.Conn, first []byte) net.Conn {
	return &prefixedConn{conn, io.MultiReader(bytes.NewReader(first), conn)}
}

type prefixedConn struct {
	net.Conn
	in io.Reader
}

func (c *prefixedConn) Read(p []byte) (int, error) { return c.in.Read(p) }
