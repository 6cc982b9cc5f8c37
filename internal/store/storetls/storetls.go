// Package storetls secures the connections to Halley's own store, and between its nodes, with the secrets of a cloud.
//
// Both sides speak TLS 1.3 with a key that they have just made. Their certificates list, in place of host names, an HMAC
// of that key under each of their secrets. A side accepts the other if one of these matches a secret of its own, so one
// common secret is enough, and nothing that crosses the wire is of use to somebody without the private key.
//
// An HMAC lets its reader guess at a weak secret. A node therefore shows its certificate only after the caller has
// named, as an application protocol, an HMAC of a fixed text; and [Dialer] names that only to a server whose greeting
// says that it is Halley's.
package storetls

import (
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"slices"
)

// ServerPrefix begins the name of each node of Halley's own store.
const ServerPrefix = "halley-store-"

var errStranger = errors.New("the other side does not know the cluster's secret")

// Config returns the configuration for both ends of a connection.
func Config(secrets []string) (*tls.Config, error) {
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
