package eventlog

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"syscall"
	"testing"

	"go.uber.org/zap"
)

func TestWhy(t *testing.T) {
	t.Parallel()
	refusal := &net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	for _, c := range []struct {
		reason string
		err    error
		want   string
	}{
		{"", nil, ""},
		{"goodbye", nil, "It is shutting down."},
		{"some_other_reason", nil, "Some other reason."},
		{"connection_refused", refusal, "Nothing listens at its address."},
		{"checks_failed", fmt.Errorf("check: %w", context.DeadlineExceeded), "Its health checks fail. There was no response in time."},
		{"check_failed", &url.Error{Op: "Post", URL: "http://a", Err: io.EOF}, "A health check has failed. The connection was closed without a response."},
		{"", &net.DNSError{Name: "a.example", IsNotFound: true}, "DNS does not know a.example."},
		{"", &net.DNSError{Name: "a.example"}, "No DNS response for a.example."},
		{"", &tls.CertificateVerificationError{Err: errors.New("x509: it has expired")}, "Its certificate is not accepted: it has expired."},
		{"", os.NewSyscallError("connect", syscall.EHOSTUNREACH), "There is no route to its address."},
		{"", os.NewSyscallError("socket", syscall.EMFILE), "This balancer has too many open files."},
		{"", errors.New("comets.txt has no comets"), "comets.txt has no comets."},
	} {
		lines := New(1)
		zap.New(lines.Core()).Warn("comet down", zap.String("reason", c.reason), zap.Error(c.err))
		if got := lines.List()[0].Why; got != c.want {
			t.Errorf("%q, %v: %q", c.reason, c.err, got)
		}
	}
}
