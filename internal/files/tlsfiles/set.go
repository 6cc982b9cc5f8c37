package tlsfiles

import (
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/halleycomet/halley/internal/files"
	"github.com/halleycomet/halley/internal/invalid"
)

// Set holds a server's certificates, reloadable from their files. Its methods may be called from any
// goroutine.
type Set struct{ pairs []*pair }

// pair is a certificate with its key.
type pair struct {
	name    string // path of the certificate file
	files   *files.Watcher
	current atomic.Pointer[chain]
}

// Load reads one certificate and its key; see [LoadSet].
func Load(certFile, keyFile string) (*Set, error) {
	return LoadSet([]string{certFile}, []string{keyFile})
}

// LoadSet reads certificates (PEM, the leaf first, then the intermediates) and their keys, in the same
// order. A certificate and its key may be in one file. The returned error joins one [invalid.Entry]
// error for each bad pair.
func LoadSet(certFiles, keyFiles []string) (*Set, error) {
	if len(certFiles) != len(keyFiles) || len(certFiles) == 0 {
		return nil, fmt.Errorf("%d certificates and %d keys", len(certFiles), len(keyFiles))
	}
	s := &Set{}
	var errs []error
	for i := range certFiles {
		p, err := loadPair(certFiles[i], keyFiles[i])
		errs = append(errs, invalid.Entry(i+1, err))
		s.pairs = append(s.pairs, p)
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return s, nil
}

func loadPair(certFile, keyFile string) (*pair, error) {
	p := &pair{name: certFile}
	p.files = files.NewWatcher(p.installChain, certFile, keyFile)
	if err := p.files.Load(); err != nil {
		return nil, fmt.Errorf("certificate: %w", err)
	}
	return p, nil
}

func (p *pair) installChain(contents [][]byte) error {
	next, err := parseChain(contents[0], contents[1])
	if err != nil {
		return err
	}
	if old, now := p.current.Load(), time.Now(); old != nil && old.validAt(now) && now.After(next.Leaf.NotAfter) {
		return fmt.Errorf("the new certificate expired on %s", next.Leaf.NotAfter.Format(time.RFC3339))
	}
	p.current.Store(next)
	return nil
}

func (p *pair) expiresAt() time.Time { return p.current.Load().Leaf.NotAfter }

func (p *pair) warnings(now time.Time) []error { return p.current.Load().warnings(now) }

func (p *pair) watchedFile() *File {
	return &File{name: p.name, files: p.files, expires: p.expiresAt, warnings: p.warnings}
}

// Check checks two settings that list certificates and their keys. Both lists may be empty.
func Check(certFiles, keyFiles []string) (certErr, keyErr error) {
	switch certs, keys := len(certFiles), len(keyFiles); {
	case certs == 0 && keys == 0:
		return nil, nil
	case certs == 0:
		return errors.New("missing: the key needs a certificate"), nil
	case keys == 0:
		return nil, errors.New("missing: the certificate needs a key")
	case certs > keys:
		return nil, fmt.Errorf("lists %d keys for %d certificates", keys, certs)
	case certs < keys:
		return fmt.Errorf("lists %d certificates for %d keys", certs, keys), nil
	}
	_, err := LoadSet(certFiles, keyFiles)
	return err, nil
}

// Server returns the configuration of a listener.
func (s *Set) Server() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: []string{"http/1.1", "http/1.0"}, GetCertificate: s.Certificate}
}

// Certificate returns the best certificate that matches the requested name and has a key that the client supports:
// a valid one before an expired one, then an exact name before a wildcard, then the first. If none matches, it returns
// the first in the set. Use it as tls.Config.GetCertificate.
func (s *Set) Certificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	best, highest := s.pairs[0].current.Load(), 0
	if len(s.pairs) > 1 {
		now := time.Now()
		for _, p := range s.pairs {
			c := p.current.Load()
			if rank := c.matchScore(hello.ServerName, now); rank > highest && hello.SupportsCertificate(&c.Certificate) == nil {
				best, highest = c, rank
			}
		}
	}
	return &best.Certificate, nil
}

// matchScore is positive, and higher for a better certificate among those that match the name.
func (c *chain) matchScore(name string, now time.Time) int {
	rank := 1
	if slices.ContainsFunc(c.Leaf.DNSNames, func(own string) bool { return strings.EqualFold(own, name) }) {
		rank++
	}
	if c.validAt(now) {
		rank += 2
	}
	return rank
}

// Collector returns the certificate metrics, with a "file" label if there are several certificates.
func (s *Set) Collector() prometheus.Collector { return newCollector(s.Files(), len(s.pairs) > 1) }

// Files returns the files to pass to [RunAll].
func (s *Set) Files() []*File {
	var files []*File
	for _, p := range s.pairs {
		files = append(files, p.watchedFile())
	}
	return files
}
