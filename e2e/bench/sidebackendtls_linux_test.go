//go:build e2e

package bench

import (
	"crypto/tls"
	"io"
	"net"
	"testing"
)

// offerTLS puts a listener with TLS in front of each backend until the test ends. It returns their addresses, and the file with
// the authority of their certificate.
func offerTLS(tb testing.TB, backends []string) (addrs []string, authority string) {
	tb.Helper()
	file := certificate(tb)
	pair, err := tls.LoadX509KeyPair(file, file)
	if err != nil {
		tb.Fatal(err)
	}
	for _, backend := range backends {
		ln, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS13})
		if err != nil {
			tb.Fatal(err)
		}
		tb.Cleanup(func() { ln.Close() })
		go func() {
			for conn, err := ln.Accept(); err == nil; conn, err = ln.Accept() {
				go pipeTo(backend, conn)
			}
		}()
		addrs = append(addrs, ln.Addr().String())
	}
	return addrs, authorityOf(file)
}

// pipeTo copies in both directions until the proxy closes its connection. A failure shows as a request that the proxy fails.
func pipeTo(backend string, proxy net.Conn) {
	defer proxy.Close()
	plain, err := net.Dial("tcp", backend)
	if err != nil {
		return
	}
	defer plain.Close()
	go io.Copy(proxy, plain)
	io.Copy(plain, proxy)
}
