// Package lifecycle has the states of a comet, what moves it from one to another, and why.
//
// A comet's [Condition] is its health, whether it is draining, and whether it is full. [Condition.Next]
// applies an [Event] to it, and the [State] is derived from it. The caller decides which events to apply,
// and names their [Cause].
//
//	          checks or clients in doubt        too many checks fail, refused
//	Healthy ───────────────────────────▶ Suspect ───────────────────────────▶ Down
//	   ▲  ▲                                 │                                   │
//	   │  └─────────── checks succeed ──────┴───────────────────────────────────┘
//	   └─▶ Full, while it is at a limit;  Draining, while there is a reason to leave it
//
// There is no goroutine and no lock here: all are values.
package lifecycle
