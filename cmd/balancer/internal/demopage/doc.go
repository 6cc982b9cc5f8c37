// Package demopage is a page on which people see a cloud at work: the comets, who is connected to them, the messages that
// pass, and what a comet's end does to all that. Comets can be killed, drained and started again by buttons. `balancer
// demo` has it, and a balancer with --demo-page.
//
// # What is on the picture
//
// Everything shown is real. Each client is a session: this tab, the other tabs, which announce themselves
// on a channel, and those that this process runs when somebody asks for more. They connect through the
// balancer's regular listener, over both transports. A dot that moves is a message that was delivered.
//
// A message with a number is published four times a second while somebody looks, and up to a hundred times
// for a second after a fault. By the numbers each client knows what it has missed. The publisher sends a number again until the server has taken it, and clients
// ignore duplicates, so every gap is a real miss. Each process has a range of numbers for itself, so a
// balancer that was restarted, a second one, or a stranger who publishes on the channel confuse nobody.
//
// Where the comets keep [DurableChannels], the clients resume them: those of this process by package crowd, a tab by
// halley.js. A number is "caught up" if it came after a move and was published before the new subscribe. With
// the page's switch off, all clients forget their positions at each handshake. The counting is the same either way.
//
// # The scripts
//
// words.js has the sentences, account.js what this tab has missed, heard.js the handling of messages that
// anybody may have published: these three need no browser, and are tested without one. said.js sends the
// lines of the chat until they are taken, chat.js shows them. The client is that of halley.js; resume.js has its
// subscriptions, picture.js the picture, and page.js joins them.
//
// # Paths
//
//	/                             the page, and for a new browser a cookie that pins it to a comet
//	/demo/…                       its scripts and style
//	GET  /demo/comets             the comets
//	GET  /demo/state              the comets, the clients of this process, and what they went through
//	POST /demo/comets/NAME/kill   ends a comet without a goodbye (also stop); /drain has its clients moved; /start
//	                              has it serve again
//	POST /demo/clients?more=N     brings N more clients; with more=0 all leave
//	POST /demo/resume/on, /off    the switch
//	POST /demo/move?from=NAME     pins this browser to another comet than NAME
//
// Commands are accepted only from pages with a listed origin, or from the balancer's own pages when the
// host is an IP address or localhost. Other host names are not trusted, since anyone can point one here
// (DNS rebinding).
//
// # Goroutines and locks
//
// Run owns all goroutines: one that publishes the numbers, and one or two per client.
// One mutex guards their results.
package demopage
