// Package object shares values, maps, lists and counters among the comets of a cloud, in the protocol of CometD's
// OortObject.
package object
