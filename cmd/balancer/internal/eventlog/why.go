package eventlog

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"syscall"

	"github.com/halleycomet/halley/internal/program/redact"
	"github.com/halleycomet/halley/internal/reasons"
)

// explainEvent returns a reason and an error as sentences. Either may be missing.
func explainEvent(reason string, err error) string {
	said := reasons.Explain(reason)
	if said == "" {
		said = asSentence(strings.ReplaceAll(reason, "_", " "))
	}
	if err == nil || explainError(err) == said {
		return said
	}
	return strings.TrimSpace(said + " " + explainError(err))
}

// explainError puts the errors of Go's network packages into an operator's words. The log has them in full.
func explainError(err error) string {
	if lookup, ok := errors.AsType[*net.DNSError](err); ok {
		if lookup.IsNotFound {
			return "DNS does not know " + lookup.Name + "."
		}
		return "No DNS response for " + lookup.Name + "."
	}
	if bad, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return "Its certificate is not accepted: " + strings.TrimPrefix(bad.Err.Error(), "x509: ") + "."
	}
	var timeout interface{ Timeout() bool }
	_, onNetwork := errors.AsType[*net.OpError](err)
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return reasons.Explain("connection_refused")
	case errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH):
		return "There is no route to its address."
	case errors.Is(err, syscall.EMFILE):
		return "This balancer has too many open files."
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded), errors.As(err, &timeout) && timeout.Timeout():
		return "There was no response in time."
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), onNetwork && (errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)):
		return "The connection was closed without a response."
	}
	return asSentence(redact.Text(strings.TrimPrefix(err.Error(), "check: ")))
}

// asSentence adds a full stop, and a capital letter unless text begins with something like the name of a file.
func asSentence(text string) string {
	if text == "" {
		return ""
	}
	if first, _, _ := strings.Cut(text, " "); first != "" && strings.TrimLeft(first, "abcdefghijklmnopqrstuvwxyz") == "" {
		text = strings.ToUpper(text[:1]) + text[1:]
	}
	return strings.TrimSuffix(text, ".") + "."
}
