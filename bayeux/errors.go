package bayeux

import "strings"

// Error is the error of an unsuccessful reply: code, arguments and text, separated by colons. The
// list of errors is fixed. Errors that CometD also has use its texts, because operators and client
// code match on them.
type Error string

const (
	ErrorChannelMissing      Error = "400::channel_missing"
	ErrorDataMissing         Error = "400::data_missing"
	ErrorSessionUnknown      Error = "402::session_unknown"
	ErrorHandshakeDenied     Error = "403::handshake_denied"
	ErrorHandshakeFailed     Error = "403::handshake_failed"
	ErrorSubscriptionMissing Error = "403::subscription_missing"
	ErrorSubscriptionInvalid Error = "403::subscription_invalid"
	ErrorSubscribeFailed     Error = "403::subscribe_failed"
	ErrorUnsubscribeFailed   Error = "403::unsubscribe_failed"
	ErrorMessageDeleted      Error = "404::message_deleted"
	ErrorChannelInvalid      Error = "405::channel_invalid"
	ErrorMessageIDInvalid    Error = "405::message_id_invalid"

	// ErrorInternal: a callback of the embedding program has failed. CometD answers some of these
	// failures with HTTP 500, and others with success.
	ErrorInternal Error = "500::internal_error"
	// ErrorTooManyCalls: the server is processing too many remote calls.
	ErrorTooManyCalls Error = "503::too_many_calls"

	// ErrorNotKept: a message for a durable channel was not published, because the store did not take it.
	ErrorNotKept Error = "503::not_kept"
	// ErrorStoreTimeout: the store did not confirm a message for a durable channel in time. It may still be published.
	ErrorStoreTimeout Error = "504::store_timeout"

	// ErrorPublishLimit: the publisher has used up the limit of a rule.
	ErrorPublishLimit Error = "429:publish_limit:too_many_requests"
	// ErrorPublishSize: the message has more than all the bytes of such a limit, so waiting is no use.
	ErrorPublishSize Error = "413:publish_limit:too_large"
	// ErrorTooLarge: the publish is larger than the server accepts, so sending it again is no use.
	ErrorTooLarge Error = "413::too_large"
	// ErrorNoPresence: a subscribe has [ExtPresence], and nobody is counted on its channel.
	ErrorNoPresence Error = "400::no_presence"

	// The errors of [MetaHistory].

	ErrorHistoryInvalid Error = "400::history_invalid"
	ErrorNotDurable     Error = "400::not_durable"
	ErrorNotSubscribed  Error = "403::not_subscribed"

	// The balancer's own. CometD has no such errors, since it has no balancer.

	// ErrorCometLost: the comet failed after the message was sent to it. It may have processed the message, so the
	// message was not sent again.
	ErrorCometLost Error = "502::comet_lost"
	// ErrorTooMany: the client has exceeded a rate limit of the balancer, and should try again later. See also [ExtDelayed].
	ErrorTooMany Error = "429::too_many_requests"
	// ErrorNoComet: no comet is available. The client should try again later.
	ErrorNoComet Error = "503::no_comet"
)

// Error implements the error interface.
func (e Error) Error() string { return string(e) }

// Kind maps the error to one of a small, fixed set of strings, for use as a metric label. A program's own reason
// becomes "other", and so does an error that is not on the list.
func (e Error) Kind() string {
	switch e {
	case ErrorChannelMissing, ErrorDataMissing, ErrorSessionUnknown, ErrorHandshakeDenied, ErrorHandshakeFailed,
		ErrorSubscriptionMissing, ErrorSubscriptionInvalid, ErrorSubscribeFailed, ErrorUnsubscribeFailed,
		ErrorMessageDeleted, ErrorChannelInvalid, ErrorMessageIDInvalid, ErrorInternal, ErrorTooManyCalls,
		ErrorNotKept, ErrorStoreTimeout, ErrorPublishLimit, ErrorPublishSize, ErrorTooLarge, ErrorNoPresence,
		ErrorHistoryInvalid, ErrorNotDurable, ErrorNotSubscribed, ErrorCometLost, ErrorNoComet, ErrorTooMany:
		return string(e)
	}
	_, rest, _ := strings.Cut(string(e), ":")
	reason, text, _ := strings.Cut(rest, ":")
	switch Reason(reason) {
	case ReasonPolicy, ReasonNotGranting, ReasonLimit:
	default:
		reason = "other"
	}
	operation, _ := strings.CutSuffix(text, "_denied")
	switch op := Operation(operation); op {
	case OperationCreate, OperationChannelCreate, OperationSubscribe, OperationPublish, OperationHandshake, OperationToken:
		return string(Denied(op, Reason(reason)))
	}
	return "other"
}

// Operation is the operation that was refused with an error.
type Operation string

const (
	OperationCreate        Operation = "create"         // a channel, by a subscribe
	OperationChannelCreate Operation = "channel_create" // a channel, by a publish
	OperationSubscribe     Operation = "subscribe"
	OperationPublish       Operation = "publish"
	OperationHandshake     Operation = "handshake"
	OperationToken         Operation = "token" // a new one within the session
)

// Reason is the reason for refusing an operation.
type Reason string

const (
	// ReasonPolicy: the security policy denied it.
	ReasonPolicy Reason = "denied_by_security_policy"
	// ReasonNotGranting: the channel has authorizers, and none of them granted it.
	ReasonNotGranting Reason = "denied_by_not_granting"
	// ReasonLimit: the session has reached its limit of subscriptions, or the server its limit of
	// channels. (CometD limits neither.)
	ReasonLimit Reason = "denied_by_limit"
)

// Denied returns the error of a refused operation, such as
// "403:denied_by_security_policy:subscribe_denied". Colons in the reason become spaces, since
// clients split an error at its colons.
func Denied(op Operation, why Reason) Error {
	return Error("403:" + strings.ReplaceAll(string(why), ":", " ") + ":" + string(op) + "_denied")
}
