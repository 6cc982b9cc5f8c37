// Package combinations tests failovers, drains and restarts in ordinary surroundings. Other tests have either an event in
// clean surroundings, or odd surroundings without an event, and so miss the faults that need both.
//
// A row of the table chooses the servers, a proxy in front and the routing. Its site has three servers, and each server
// begins with a user of every kind of client, so that every event has victims and bystanders of each kind. All rows go
// through the same events, and the same verdict follows each event.
//
// The servers and clients keep their real timeouts, so a machine that delays them by several seconds costs sessions. The
// package therefore has a stage of its own, in which nothing else runs.
//
// To run one row, or to test the programs of a release:
//
//	go test -tags e2e,full ./e2e/combinations -run Combinations/express,nginx -programs /FOLDER
package combinations
