package fleet

// Reason is why a request was routed or answered as it was, or why something was
// counted: the metric label and the log field.
type Reason string

// Reasons for routing decisions.
const (
	// ReasonClientID: the clientId begins with the tag of that comet's incarnation.
	ReasonClientID Reason = "client_id"
	// ReasonLearnt: the clientId was learnt from that comet's answer to a handshake.
	ReasonLearnt Reason = "learnt"
	// ReasonCookie: the browser cookie begins with the tag of that comet's name.
	ReasonCookie Reason = "cookie"
	// ReasonLogin: the server has the user's login, or is a comet without an application that takes its place.
	ReasonLogin Reason = "login"
	// ReasonIP: no other key; by the client's address.
	ReasonIP Reason = "ip"
	// ReasonNoKey: no key at all; the less loaded of two.
	ReasonNoKey Reason = "no_key"
	// ReasonPlacedLoad: a new session, to the less loaded of two comets.
	ReasonPlacedLoad Reason = "placed_load"
	// ReasonPlacedIP: a new session, by the client's address.
	ReasonPlacedIP Reason = "placed_ip"
	// ReasonRepinned: a handshake whose comet is down, draining or not known was moved,
	// and its cookie with it.
	ReasonRepinned Reason = "repinned"
	// ReasonRehomed: an upgrade whose comet is down, draining or not known was led to
	// another, and its cookie with it.
	ReasonRehomed Reason = "rehomed"
	// ReasonOwnerDown: the comet of the session is known and down; the balancer answers.
	ReasonOwnerDown Reason = "owner_down"
	// ReasonDraining: the client's address led to a draining comet, which still has its session.
	ReasonDraining Reason = "draining"
	// ReasonPagePaused: the server that has the login does not respond, and the request cannot wait for it.
	ReasonPagePaused Reason = "page_paused"
	// ReasonNoComet: no comet is healthy.
	ReasonNoComet Reason = "no_comet"
	// ReasonNotReady: the balancer does not know its comets yet.
	ReasonNotReady Reason = "not_ready"

	// ReasonAPI: a request for the HTTP API, by the client's address among the comets that offer it.
	ReasonAPI Reason = "api"
	// ReasonAPINoComet: no comet offers the API at the moment.
	ReasonAPINoComet Reason = "api_no_comet"

	// The same for requests other than Bayeux messages.
	ReasonPageCookie   Reason = "page_cookie"
	ReasonPageRehomed  Reason = "page_rehomed"
	ReasonPageIP       Reason = "page_ip"
	ReasonPageNoKey    Reason = "page_no_key"
	ReasonPageNoComet  Reason = "page_no_comet"
	ReasonPageNotReady Reason = "page_not_ready"
)
