package endpoint

import (
	"slices"

	"github.com/halleycomet/halley/bayeux"
	"github.com/valyala/fasthttp"
)

// FetchSite is a header that browsers send even without Origin. Node's fetch sends Sec-Fetch-Mode, but not this one.
const FetchSite = "Sec-Fetch-Site"

// HasAPIToken is the key of a user value with which the API marks a request that has its token, and that it leaves to the
// comet. That is a backend's, even with a clientId or an Origin.
type HasAPIToken struct{}

// IsFromBrowser reports whether a web page has made a request.
func IsFromBrowser(h *fasthttp.RequestHeader) bool {
	return len(h.Peek(fasthttp.HeaderOrigin))+len(h.Peek(FetchSite)) > 0
}

// IsBackendPublish reports whether a request to the Bayeux endpoint publishes without a session, as backends do with
// Faye. They look at the HTTP status, which must therefore not be 200 unless all messages were published. With
// neither an API nor a token, the request is taken for a client's, and answered as CometD does.
func IsBackendPublish(h *fasthttp.RequestHeader, messages []bayeux.Message, hasAPI bool) bool {
	return len(messages) > 0 && messages[0].ClientID == "" && bayeux.KindOf(messages[0].Channel) != bayeux.Meta &&
		!slices.ContainsFunc(messages, func(m bayeux.Message) bool { return m.Channel == bayeux.MetaHandshake }) &&
		h.IsPost() && !IsFromBrowser(h) && (hasAPI || len(h.Peek(fasthttp.HeaderAuthorization)) > 0)
}
