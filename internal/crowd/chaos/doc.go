// Package chaos runs many clients against a Bayeux server while injecting faults, and reports what the
// clients lost. `comet chaos` is its command.
//
// # A run
//
//	come in    the publishers and the clients make their sessions
//	publish    for Config.Duration; the clock of the report begins here, and the faults
//	           of the plan happen
//	settle     nothing new is published; clients reconnect and messages in transit
//	           arrive, for Config.Grace at most
//	leave      the clients say goodbye
//
// # Clients
//
// A client is one goroutine and one connection. When its connection or session ends, it imitates a known
// client (see [Like]): when it tries again, when it handshakes anew, and when it gives up for good. It
// subscribes to its room anew with each new session, as applications do. After a request without a response, CometD's
// clients retry after 1 s, then 2 s and so on, up to 60 s in JavaScript and 30 s in Java. Faye's retries after 5 s and repeats
// its poll unchanged. The time for which a server holds that poll does not count as time away, unless messages were overdue.
//
// A publisher is a client that publishes. Messages are due on a fixed schedule, whatever the server does. A
// publisher without a session holds its messages back, like an application that must not lose any. All
// times are measured from when a message was due, so they include that wait. A publisher that polls waits for each
// response, and then sends all messages that have become due in one request.
//
// With [Config.PublishWith], a command takes the place of all publishers, and each line that it is given counts as taken
// (run_command.go). The command has fallen behind if it is still running [Config.Late] after its last line, and that line has not
// arrived. Within Config.Grace, the run also waits until each room's last line has reached a client.
//
// Each command of [Config.SubscribeWith] is a real client, of which only the output is known (real_client.go). The other clients are
// called imitations then. Probes must pass through all commands before the clock starts (run_trial.go).
//
// New clients arrive throughout the run, and are counted apart from the others (arrivals.go).
//
// # What is counted
//
// Each room has one publisher and therefore one order, and each client tracks the sequence numbers it has
// received. A message counts as taken if the server confirmed it or any client received it. A client missed
// a message that was taken but had not reached it by the end. If a message was neither confirmed, refused
// nor received, its fate is unknown.
//
// A miss is untold if the server confirmed the message, it was published after the reply to the subscribe of the client's
// session, and that session then went on for 30 s or until the run had settled. A session goes on until its client notices
// a failure after which it never returns to that session. A gap tells a resuming client of its misses. A command confirms
// nothing, so its line counts as confirmed here only if another client received it (untold.go).
//
// A silence lasts from when a client's next message is due until that message or a newer one
// arrives. It depends only on the schedule, so it also shows an outage that has stopped the publishers.
//
// A client is away from the moment its connection broke or it was told that its session was gone. If it
// lacks an earlier message that others received, it was already cut off, and counts as away since that
// message was published. It is back when it is subscribed and the server has answered its connect.
//
// Events are attributed to the preceding fault. A message that was due up to a second before a fault may
// have been in transit, so it is attributed to that fault too. The fate of a held-back message is
// attributed by when it was actually published: lateness counts against the fault that held it back, but a
// miss counts against the fault that cut clients off.
//
// # Durable channels
//
// With [Config.Resume], a message that is missed or doubled, a gap, or two clients with different orders fail
// the audit ([Report.Broken]). It counts what the extension hands to the application, by the messages' own
// numbers and not by the server's positions. The run settles until no message is owed.
//
// # Goroutines and locks
//
// [Run] owns all goroutines: one per client, a second while a client waits to retry over an open socket,
// one more per publisher, one per arrival, one per fault, three per command, and the timers. All have ended when Run returns. There are locks
// for the tally, each session, each publisher and the list of faults. None is held while another is taken.
package chaos
