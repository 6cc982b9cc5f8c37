package eventlog

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/halleycomet/halley/internal/logmsg"
	"github.com/halleycomet/halley/internal/program/redact"
	"github.com/halleycomet/halley/internal/reasons"
)

// describe returns the change as an event.
func (c *change) describe(names serverNames) Line {
	summary, details := c.sentences(names)
	event := c.Line
	event.Summary = summary
	event.Details = strings.Join(slices.DeleteFunc(details, func(sentence string) bool { return sentence == "" }), " ")
	return event
}

// sentences returns what has happened, and further sentences, of which some may be empty.
func (c *change) sentences(names serverNames) (summary string, details []string) {
	server := names.called(c.text("comet"))
	if c.isPreviousProcess {
		server = "The previous process of " + server
	}
	if c.arrives || c.Message == logmsg.CometFound {
		return c.arrivalSentences(server, names)
	}
	switch c.Message {
	case logmsg.CometHealthy, logmsg.CometSuspect, logmsg.CometFull, logmsg.CometDown:
		return c.healthSentences(server)
	case logmsg.CometUnknown:
		return server + " has not been checked yet.", []string{c.Why}
	case logmsg.CometGone:
		return c.departureSentences(server, names)
	case logmsg.CometDraining, logmsg.Draining:
		return c.drainStartSentences(server)
	case logmsg.Drained:
		return c.drainResultSentences(server)
	case logmsg.DrainEnded:
		return "The drain of " + server + " has ended.", []string{movedByDrain(c.Line)}
	case logmsg.DrainPaused:
		return "The drain of " + server + " is paused.", []string{c.Why}
	case logmsg.DrainResumed:
		return "The drain of " + server + " has resumed.", nil
	case logmsg.CometSpared:
		return server + " is failing, but is not marked down.", []string{c.Why, "Either no other server has shown that it can take all its users, or max-ejected is reached."}
	case logmsg.CometOutdone:
		return server + " is outdone by another server.", []string{c.Why, "Some of its users may now go to other servers, and lose their logins."}
	case logmsg.Rebalancing, logmsg.Rebalanced, logmsg.StillUneven:
		return c.rebalancingSentences()
	case logmsg.Listening:
		return "The balancer has started.", []string{c.sentenceWith("It listens on %s.", "listen"), c.sentenceWith("It listens for TLS on %s.", "tls-listen")}
	case logmsg.SettingsReloaded:
		return "The settings have been reloaded.", []string{
			c.sentenceWith("These changes are in force: %s.", "applied"), c.sentenceWith("These changes need a restart: %s.", "need_restart"),
		}
	}
	return c.plainSummary(server), c.otherDetails()
}

// plainSummary makes a sentence of a log message that has no sentence of its own.
func (c *change) plainSummary(server string) string {
	if server == "" {
		return asSentence(c.Message)
	}
	if predicate, ok := strings.CutPrefix(c.Message, "comet "); ok {
		return server + " " + predicate + "."
	}
	return server + ": " + asSentence(c.Message)
}

func (c *change) arrivalSentences(server string, names serverNames) (summary string, details []string) {
	summary = server + " has joined"
	if c.restarts {
		summary = server + " has restarted"
	}
	if c.replaces != "" {
		details = append(details, "It replaces "+names.called(c.replaces)+", which had the same address.")
	}
	switch {
	case c.drainStart.Message != "":
		return summary + ", but is still drained.", append(details, "It gets no new users until its drain is undone.")
	case c.Message == logmsg.CometFound:
		return summary + ".", details
	case c.Message == logmsg.CometHealthy:
		return summary + " and is healthy.", details
	}
	return summary + ", but is " + c.state() + ".", append(details, c.Why)
}

func (c *change) healthSentences(server string) (summary string, details []string) {
	summary = server + " is " + c.state() + "."
	if c.Message == logmsg.CometHealthy {
		switch c.text("from") {
		case "draining":
			summary = server + " is back in service."
		case "down", "suspect", "full":
			summary = server + " is healthy again."
		}
	}
	details = []string{c.Why}
	if c.wasLeaving {
		details = append(details, "It had announced its shutdown.")
	}
	if c.Level != "info" {
		details = append(details, c.fieldSentences()...)
	}
	return summary, append(details, movedByDrain(c.drainEnd))
}

func (c *change) departureSentences(server string, names serverNames) (summary string, details []string) {
	switch c.text("reason") {
	case "left":
		return server + " has shut down.", nil
	case "inherited":
		if c.text("by") == c.text("comet") {
			return server + " has restarted.", nil
		}
		return server + " is now called " + names.called(c.text("by")) + ".", nil
	}
	return server + " has been removed.", []string{c.Why}
}

func (c *change) drainStartSentences(server string) (summary string, details []string) {
	if c.text("reason") == "goodbye" {
		return server + " is shutting down.", nil
	}
	summary = server + " is draining."
	if c.text("from") == "down" {
		summary = server + " responds again, and is still draining."
	}
	start := c.drainStart
	clients := start.clients()
	plan := ""
	switch {
	case start.isTrue("keep"):
		plan = "It gets no new users, and keeps its present ones."
	case clients > 0:
		plan = fmt.Sprintf("The balancer has %s to move %s.", start.duration("within"), countClients(clients))
	case start.Message != "":
		plan = "It has no clients to move."
	}
	return summary, []string{c.Why, plan}
}

func (c *change) drainResultSentences(server string) (summary string, details []string) {
	if c.drainStart.isTrue("keep") {
		return server + " is draining, and has no clients connected.", []string{c.drainCause.Why, "It gets no new users, but its present ones can return."}
	}
	result := "No client had to be moved."
	if moved := c.clients(); moved > 0 {
		result = fmt.Sprintf("The balancer moved %s in %s.", countClients(moved), c.duration("after"))
	}
	return server + " is drained.", []string{
		c.drainCause.Why,
		result,
		c.sentenceWithClients("%s had to be cut off, and may have missed a message.", "forced"),
		c.sentenceWithClients("The other servers denied %s a new session.", "denied"),
	}
}

// movedByDrain says how far a drain had got when it ended.
func movedByDrain(end Line) string {
	moved := end.clients()
	if moved == 0 {
		return ""
	}
	return "The drain had moved " + countClients(moved) + "."
}

func (c *change) rebalancingSentences() (summary string, details []string) {
	if c.Message == logmsg.Rebalancing {
		summary = "The load is being rebalanced."
		if c.isTrue("automatic") {
			summary = "The load is being rebalanced automatically."
		}
		return summary, []string{c.sentenceWithClients("The balancer is moving %s.", "clients")}
	}
	summary = "The load has been rebalanced."
	if c.Message != logmsg.Rebalanced {
		summary = "The load is still uneven after rebalancing."
	}
	return summary, []string{
		c.sentenceWithClients("The balancer moved %s.", "moved"),
		c.sentenceWithClients("%s cannot be moved.", "unmovable"),
		c.sentenceWithClients("The other servers denied %s a new session.", "denied"),
	}
}

// state returns the state that a line such as "comet down" names.
func (c *change) state() string { return strings.TrimPrefix(c.Message, logmsg.StatePrefix) }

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
