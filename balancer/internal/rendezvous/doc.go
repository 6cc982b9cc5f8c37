// Package rendezvous implements weighted rendezvous hashing. Each server bids for a key with its weight
// and a hash of the key and its name, and the highest [Bid] wins. Balancers that know the same servers
// thus agree without coordination, and adding or removing a server moves no key between two others.
//
// The bid for a given key, name and weight is part of the contract between balancer versions, and must
// never change.
//
// There is no goroutine and no lock here: all are pure functions.
package rendezvous
