// Package journal is a comet's view of the store of durable channels. It knows no sessions and no connections.
//
//	store ──Follow──▶ Journal ──▶ the comet's fan-out ──▶ live cursors
//	  │                  └─ ring of the last minutes ───▶ cursors that are behind
//	  └──────────────────── Fetch, for older ones ──────▶
//
// A [Journal] is the one reader of the store. It puts each record into its ring before it passes it on. A [Cursor] is
// how far one subscription has come. It is live if the fan-out serves it, and otherwise behind: then it is served pages
// until it has reached [Journal.Head]. That order leaves no hole, and a cursor skips what it has had, so there is no
// double.
//
// [Journal.FindEarlier] reads backwards, from the ring and then from the store, by reading ranges forwards.
//
// # Goroutines and locks
//
// [Journal.Run] has two goroutines: one follows the store, one checks it every second. A [Lane] has a few while it has
// tasks. [Coverage.Run] works on its caller's. All locks are leaves, except that the journal's precedes the coverage's.
// [Cursors] have none; their session guards them.
package journal
