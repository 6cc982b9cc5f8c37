package tlsfiles

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/halleycomet/halley/internal/files"
)

// bundle is what a file of certificates holds.
type bundle struct {
	blocks  []files.PEMBlock    // the certificates
	certs   []*x509.Certificate // of blocks; nil where package x509 cannot read one
	skipped []error             // what else is in the file and has no effect
}

func parseBundle(data []byte) (*bundle, error) {
	blocks, err := files.ParsePEM(data)
	if err != nil {
		return nil, err
	}
	b := &bundle{}
	for _, block := range blocks {
		switch {
		case block.Type == "CERTIFICATE":
			// Not an error: the bundles of operating systems have had certificates that Go rejects.
			cert, err := x509.ParseCertificate(block.Bytes)
			if err != nil {
				b.skipped = append(b.skipped, fmt.Errorf("line %d: the certificate cannot be read: %w", block.Line, err))
			}
			b.blocks, b.certs = append(b.blocks, block), append(b.certs, cert)
		case block.IsPrivateKey(), strings.HasSuffix(block.Type, " PARAMETERS"): // usual in a combined file
		default:
			b.skipped = append(b.skipped, fmt.Errorf("line %d: the PEM block %s is not supported and has no effect", block.Line, block.Type))
		}
	}
	switch {
	case slices.ContainsFunc(b.certs, func(c *x509.Certificate) bool { return c != nil }):
		return b, nil
	case len(b.skipped) > 0:
		return nil, fmt.Errorf("contains no PEM certificate: %w", b.skipped[0])
	case slices.ContainsFunc(blocks, files.PEMBlock.IsPrivateKey):
		return nil, errors.New("contains no PEM certificate, but a private key")
	}
	return nil, errors.New("contains no PEM certificate")
}

// parseKey returns the first private key of a file, in PEM.
func parseKey(data []byte) ([]byte, error) {
	blocks, err := files.ParsePEM(data)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(blocks, files.PEMBlock.IsPrivateKey)
	switch {
	case i < 0:
		return nil, errors.New("contains no PEM private key")
	case blocks[i].Encrypted:
		return nil, errors.New("is encrypted with a passphrase; decrypt it with openssl pkey -in FILE -out NEWFILE")
	case blocks[i].Type == "OPENSSH PRIVATE KEY":
		return nil, errors.New("is in the format of OpenSSH; convert it to PKCS #8")
	}
	return encodePEM(blocks[i]), nil
}

func encodePEM(blocks ...files.PEMBlock) (text []byte) {
	for _, b := range blocks {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: b.Type, Bytes: b.Bytes})...)
	}
	return text
}

// chain is a certificate with its key and intermediates.
type chain struct {
	tls.Certificate
	*bundle
}

func parseChain(certData, keyData []byte) (*chain, error) {
	b, err := parseBundle(certData)
	if err != nil {
		return nil, fmt.Errorf("certificate file: %w", err)
	}
	key, err := parseKey(keyData)
	if err != nil {
		return nil, fmt.Errorf("key file: %w", err)
	}
	cert, err := tls.X509KeyPair(encodePEM(b.blocks...), key)
	if err == nil {
		return &chain{cert, b}, nil
	}
	for _, block := range b.blocks[1:] {
		if _, other := tls.X509KeyPair(encodePEM(block), key); other == nil {
			return nil, fmt.Errorf("the chain is in the wrong order: the key belongs to the certificate in line %d, which must come first", block.Line)
		}
	}
	return nil, err
}

func (c *chain) validAt(now time.Time) bool {
	return !now.Before(c.Leaf.NotBefore) && !now.After(c.Leaf.NotAfter)
}

// warnings returns what is wrong with a chain that can be served all the same.
func (c *chain) warnings(now time.Time) []error {
	all := slices.Clone(c.skipped)
	for i, cert := range c.certs {
		if cert == nil {
			continue
		}
		warn := func(format string, arg any) {
			all = append(all, fmt.Errorf("line %d: the certificate "+format, c.blocks[i].Line, arg))
		}
		if now.After(cert.NotAfter) {
			warn("expired on %s", cert.NotAfter.Format(time.RFC3339))
		} else if now.Before(cert.NotBefore) {
			warn("is not valid before %s", cert.NotBefore.Format(time.RFC3339))
		}
		// A root is its own issuer, and is found at once.
		issuer := slices.IndexFunc(c.certs[i:], func(other *x509.Certificate) bool {
			return other != nil && bytes.Equal(other.RawSubject, cert.RawIssuer)
		})
		if issuer > 1 {
			warn("is not followed by its issuer, which is in line %d: the chain is in the wrong order", c.blocks[i+issuer].Line)
		}
	}
	return all
}
