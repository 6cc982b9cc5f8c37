// Package natslog is what all users of the log of durable channels share: how they connect to its store, how the log is a stream of
// NATS JetStream, and how they read it. [Layout.Read] is the one reader of its records and holes.
//
// The users are comets (package jetstream), the store's nodes (package engine) and the operator's commands (package backup). Package
// jetstream specifies the layout. What the others ask of Halley's own nodes is in read_wire.go and services.go.
//
// # TLS
//
// The cluster's secrets secure the connections to Halley's own store, and between its nodes ([TLSConfig]). Both sides speak TLS 1.3 with a
// key that they have just made. Their certificates list, in place of host names, an HMAC of that key under each of their secrets. A side
// accepts the other if one of these matches a secret of its own, so one common secret is enough, and nothing that crosses the wire is of
// use to somebody without the private key.
//
// An HMAC lets its reader guess at a weak secret. A node therefore shows its certificate only after the caller has named, as an application
// protocol, an HMAC of a fixed text; and [Dialer] names that only to a server whose greeting says that it is Halley's.
//
// # Goroutines and locks
//
// The package has neither. Each function makes one attempt, and leaves retries to its caller.
package natslog
