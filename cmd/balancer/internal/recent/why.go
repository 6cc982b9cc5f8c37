package recent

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
)

// reasonTexts are the reasons for which a comet changes its state.
var reasonTexts = map[string]string{
	"answers":            "It answers its health checks.",
	"on_probation":       "It answers again, but has failed too often to be trusted yet.",
	"client_failures":    "Requests of several clients have failed.",
	"check_failed":       "A health check has failed.",
	"checks_failed":      "Its health checks fail.",
	"connection_refused": refusedText,
	"unreachable":        "It cannot be reached.",
	"given_up":           "The other nodes have lost it, and its health checks fail.",
	"goodbye":            "It is shutting down.",
	"goodbye_withdrawn":  "It is no longer shutting down.",
	"drained_by_admin":   "An operator has drained it.",
	"undrained":          "Its drain has ended.",
	"at_limit":           "It has reached a limit of this balancer.",
	"denies_handshakes":  "It accepts no new sessions.",
	"session_limit":      "It has as many sessions as it allows.",
	"room_again":         "It has room again.",
	"superseded":         "A newer process has its name.",
	"replaced":           "Another comet has its address.",
	"left":               "It has shut down.",
	"unlisted":           "It is no longer listed.",
	"forgotten":          "It crashed and has not returned.",
}

const refusedText = "Nothing listens at its address."

// explainEvent returns a reason and an error as sentences. Either may be missing.
func explainEvent(reason string, err error) string {
	said, known := reasonTexts[reason]
	if !known {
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
		return "DNS gives no answer for " + lookup.Name + "."
	}
	if bad, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return "Its certificate is not accepted: " + strings.TrimPrefix(bad.Err.Error(), "x509: ") + "."
	}
	var timeout interface{ Timeout() bool }
	_, onNetwork := errors.AsType[*net.OpError](err)
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return refusedText
	case errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH):
		return "There is no route to its address."
	case errors.Is(err, syscall.EMFILE):
		return "This balancer has too many open files."
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded), errors.As(err, &timeout) && timeout.Timeout():
		return "There was no answer in time."
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), onNetwork && (errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)):
		return "The connection was closed without an answer."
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
