package tlsfiles

import (
	"crypto/tls"
	"crypto/x509"
	"sync"
	"sync/atomic"
	"time"

	"github.com/halleycomet/halley/internal/files"
)

// Authorities is a pool of certificate authorities, reloadable from a PEM file.
type Authorities struct {
	name    string
	files   *files.Watcher
	current atomic.Pointer[x509.CertPool]
	skipped atomic.Pointer[[]error] // what is in the file, but not in the pool
}

// LoadAuthorities reads the file.
func LoadAuthorities(file string) (*Authorities, error) {
	a := &Authorities{name: file}
	a.files = files.NewWatcher(func(contents [][]byte) error {
		b, err := parseBundle(contents[0])
		if err != nil {
			return err
		}
		pool := x509.NewCertPool()
		for _, cert := range b.certs {
			if cert != nil {
				pool.AddCert(cert)
			}
		}
		a.skipped.Store(&b.skipped)
		a.current.Store(pool)
		return nil
	}, file)
	if err := a.files.Load(); err != nil {
		return nil, err
	}
	return a, nil
}

// Pool returns the current pool. A reload replaces it and never changes it.
func (a *Authorities) Pool() *x509.CertPool { return a.current.Load() }

// File returns the file to pass to [RunAll].
func (a *Authorities) File() *File {
	return &File{name: a.name, files: a.files, warnings: func(time.Time) []error { return *a.skipped.Load() }}
}

// Dialer provides client TLS configurations from reloadable files.
type Dialer struct {
	// Fixed after construction.
	authorities *Authorities // nil: the system's authorities
	pair        *pair        // nil: no client certificate
	serverName  string       // empty: the host that is dialled
	insecure    bool

	mu sync.Mutex
	// Guarded by mu.
	pool    *x509.CertPool // the pool that current was built with
	current *tls.Config
}

// DialerFiles says what a [Dialer] uses. Every field may be empty.
type DialerFiles struct {
	CAFile            string // authorities to trust; empty: those of the system
	CertFile, KeyFile string // client certificate, for servers that ask for one
	ServerName        string // name to expect in certificates; empty: the host that is dialled
	Insecure          bool   // do not verify certificates
}

// LoadDialer reads the files.
func LoadDialer(f DialerFiles) (*Dialer, error) {
	d := &Dialer{serverName: f.ServerName, insecure: f.Insecure}
	var err error
	if f.CAFile != "" {
		d.authorities, err = LoadAuthorities(f.CAFile)
		if err != nil {
			return nil, err
		}
	}
	if f.CertFile != "" || f.KeyFile != "" {
		d.pair, err = loadPair(f.CertFile, f.KeyFile)
		if err != nil {
			return nil, err
		}
	}
	return d, nil
}

// Client returns a client configuration that trusts only the authorities in the PEM file caFile, or the
// system's authorities if caFile is empty. The file is read once. No session is resumed, so every
// handshake verifies the server's current certificate.
func Client(caFile string) (*tls.Config, error) {
	d, err := LoadDialer(DialerFiles{CAFile: caFile})
	if err != nil {
		return nil, err
	}
	cfg := d.Config("")
	cfg.ClientSessionCache = nil
	return cfg, nil
}

// Config returns the configuration for a connection to host. Sessions are resumed until the
// authorities change.
func (d *Dialer) Config(host string) *tls.Config {
	d.mu.Lock()
	defer d.mu.Unlock()
	var pool *x509.CertPool
	if d.authorities != nil {
		pool = d.authorities.Pool()
	}
	if d.current == nil || pool != d.pool {
		d.pool = pool
		d.current = &tls.Config{
			MinVersion: tls.VersionTLS12, NextProtos: []string{"http/1.1"}, RootCAs: pool,
			InsecureSkipVerify: d.insecure, //nolint:gosec // only on request
			ClientSessionCache: tls.NewLRUClientSessionCache(1024),
		}
		if d.pair != nil {
			d.current.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
				return &d.pair.current.Load().Certificate, nil
			}
		}
	}
	cfg := d.current.Clone()
	cfg.ServerName = d.serverName
	if cfg.ServerName == "" {
		cfg.ServerName = host
	}
	return cfg
}

// Files returns the files to pass to [RunAll].
func (d *Dialer) Files() []*File {
	var files []*File
	if d.authorities != nil {
		files = append(files, d.authorities.File())
	}
	if d.pair != nil {
		files = append(files, d.pair.watchedFile())
	}
	return files
}
