// Package cloud starts Halley's own programs for the end-to-end tests, a comet
// or a balancer each call, and reads what the comets count. The counters are
// the comets' own, taken from their admin address, so that no test believes the
// balancer about itself.
//
// A program is ready when it is returned. Only the functions that begin with Starting return it as soon as it listens, for
// tests in which it cannot become ready yet.
package cloud
