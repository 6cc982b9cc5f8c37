package endpoint

// The wire format of a watcher: a read-only session with the API token, which `comet sub --api` opens.
const (
	// ExtWatch is true in the ext of a watcher's handshake, and in the reply of a comet that accepts it as one.
	ExtWatch = "halley.watch"
	// ExtStoredTime is in the ext of each message that a watcher or Halley's client gets with a position: the time when it was stored.
	ExtStoredTime = "halley.storedAt"
	// WatchDenied is the reason in the error of a watcher's handshake without a valid API token.
	WatchDenied = "api_token"
)
