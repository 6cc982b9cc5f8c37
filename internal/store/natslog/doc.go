// Package natslog is the log of durable channels as a stream of NATS JetStream: its names, its metadata, its positions, and
// the requests that read them. [Layout.Read] is the one reader of its records and holes.
//
// Comets (package jetstream), the store's nodes (package engine) and the operator's commands
// (package backup) share it. Package jetstream specifies the layout.
//
// It has no goroutines and no locks. Each function makes one attempt, and leaves retries to its caller.
package natslog
