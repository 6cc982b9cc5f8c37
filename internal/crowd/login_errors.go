package crowd

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/internal/metafields"
)

// The functions in this file judge the errors of both a Session and a client.Client, so that all tools follow the same rules.

// IsDenial reports whether err is how servers turn away a client that is not logged in.
func IsDenial(err error) bool {
	if moved, ok := errors.AsType[RedirectError](err); ok {
		return moved.leadsToLogin()
	}
	if refused, ok := errors.AsType[*RefusedError](err); ok {
		request, ok := errors.AsType[*RequestError](err)
		return ok && request.Channel == bayeux.MetaHandshake && refused.Reconnect == bayeux.ReconnectNone
	}
	if refused, ok := errors.AsType[*client.ReplyError](err); ok {
		return refused.Channel == bayeux.MetaHandshake && errors.Is(err, client.ErrAdvisedNone)
	}
	status := StatusOf(err)
	return status == http.StatusUnauthorized || status == http.StatusForbidden
}

// StatusOf returns the HTTP status with which a request or an upgrade has failed, or 0.
func StatusOf(err error) int {
	if upgrade, ok := errors.AsType[UpgradeError](err); ok {
		return upgrade.Code
	}
	if status, ok := errors.AsType[StatusError](err); ok {
		return int(status)
	}
	if status, ok := errors.AsType[*client.StatusError](err); ok {
		return status.Status
	}
	return 0
}

// MayNeedFields reports whether a server has refused a /meta/ message in a way that suggests wrong or missing credentials.
// That includes a refusal without a code, because applications often write their own.
func MayNeedFields(err error) bool {
	code, isRefusal := refusalCode(err)
	return isRefusal && (code == 0 || code == http.StatusUnauthorized || code == http.StatusForbidden || IsDenial(err))
}

// sessionChannels are those of the requests with which a client joins. A refused publish may name another /meta/ channel.
var sessionChannels = []string{bayeux.MetaHandshake, bayeux.MetaConnect, bayeux.MetaSubscribe}

// refusalCode returns the code with which a server has refused a /meta/ message, or 0 if it gave none.
func refusalCode(err error) (code int, isRefusal bool) {
	var reason string
	if reply, ok := errors.AsType[*client.ReplyError](err); ok && slices.Contains(sessionChannels, reply.Channel) {
		reason = reply.Text
	} else if reply, ok := errors.AsType[*RefusedError](err); ok {
		reason = reply.Reason
	} else {
		return 0, false
	}
	digits, _, _ := strings.Cut(reason, ":")
	code, _ = strconv.Atoi(digits)
	return code, true
}

// Outranks reports whether err says more than other about why a client cannot connect. A refusal in Bayeux outranks a denial
// in HTTP, which may concern only one transport. Both outrank a transport's error. Either argument may be nil.
func Outranks(err, other error) bool { return rank(err) > rank(other) }

func rank(err error) int {
	const unknownSession = 402 // This refusal is only the result of another failure.
	switch code, isRefusal := refusalCode(err); {
	case isRefusal && code != unknownSession:
		return 3
	case IsDenial(err):
		return 2
	case err != nil:
		return 1
	}
	return 0
}

// RealCause returns the later of two failures to connect, unless the earlier one outranks it.
func RealCause(earlier, later error) error {
	if Outranks(earlier, later) {
		return earlier
	}
	return later
}

// Reword returns an error that wraps cause, but has another text.
func Reword(cause error, text string) error { return &rewordedError{cause, text} }

type rewordedError struct {
	cause error
	text  string
}

func (e *rewordedError) Error() string { return e.text }
func (e *rewordedError) Unwrap() error { return e.cause }

// HideFields returns err with all values of the fields hidden in what the server wrote, and the long ones hidden everywhere.
func HideFields(err error, fields *metafields.Template) error {
	quoted := serverText(err)
	text := strings.ReplaceAll(err.Error(), quoted, fields.Hide(quoted))
	return Reword(err, fields.HideLong(text))
}

// serverText returns the part of an error that a server wrote. A [RefusedError] needs no case, because a session hides its values.
func serverText(err error) string {
	if reply, ok := errors.AsType[*client.ReplyError](err); ok {
		return reply.Text
	}
	if status, ok := errors.AsType[*client.StatusError](err); ok {
		return cmp.Or(status.Location, status.Text)
	}
	if closed, ok := errors.AsType[*client.CloseError](err); ok {
		return closed.Reason
	}
	if upgrade, ok := errors.AsType[UpgradeError](err); ok {
		return strings.TrimSpace(upgrade.Status)
	}
	if moved, ok := errors.AsType[RedirectError](err); ok {
		if moved.leadsToLogin() {
			return cutParameters(moved.To)
		}
		return moved.To
	}
	return ""
}
