// Package discovery finds comets that do not gossip: in the settings of a balancer, in a file, and
// through DNS.
//
// An entry of a list is one comet, or a name that stands for several:
//
//	http://host:port           one comet; https works, too
//	dns://name:port            a comet at each address (A, AAAA) of the name
//	srv://_service._proto.name a comet at each address of each target of the SRV records
//
// Use dns+https and srv+https for comets with TLS. Options follow after a space: name=NAME for
// display, weight=N (0 to 65535), backup, and for names ipv4 or ipv6. A file has one entry per line,
// with comments after #, or is a YAML sequence of such strings or of mappings with url, name, weight,
// backup and family.
//
// [Parse] reads the entries of the settings. A [Finder] has the complete list. It checks the file
// every second, repeats the DNS lookups, and reports changes.
//
// # Guarantees
//
// Each comet is in [Finder.List] once, as described by the first entry for it. New comets in an
// answer or in the file are added at once. A comet that is missing from one answer stays until it is
// missing from the next one, too, or from 360 if the name server lists only samples (history.go).
// Incomplete or empty answers and unusable files change nothing. A
// lookup takes at most 5 s, and an answer or a file has at most 4096 comets. Package strictdns decides
// whether a lookup with a failed query is incomplete.
//
// # Goroutines and locks
//
// [New] starts none. [Finder.Run] blocks its caller and has one goroutine for the file and one for
// each name. Finder.mu guards what the file and the names stand for. Nothing is called while it is
// held.
package discovery
