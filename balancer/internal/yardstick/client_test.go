package yardstick

// client is the kind of program that all users of a site have.
type client struct {
	name string

	keepsCookies bool
	// logsIn says that it loads pages, which log it in. Only that server knows the login, and the others deny its handshakes.
	logsIn bool
	// onlyPolls says that drawSite gives its sites no WebSocket.
	onlyPolls bool
	// otherTransport is what its handshake offers beside long-polling. The balancer recognizes Faye's client by it.
	otherTransport string
}

var (
	browserWithLogin = client{name: "browsers with logins", keepsCookies: true, logsIn: true, otherTransport: "websocket"}
	cometdClient     = client{name: "CometD's clients", keepsCookies: true, otherTransport: "websocket"}
	fayeClient       = client{name: "Faye's clients", keepsCookies: true, onlyPolls: true, otherTransport: "eventsource"}
	cookielessClient = client{name: "clients without cookies", otherTransport: "websocket"}
)
