// Package handover passes listening sockets from one process to the next, so that a
// program can be restarted without refusing a connection. A socket that is passed on
// stays the same to the kernel: connections that nobody has accepted yet wait in its
// queue, whoever accepts them.
//
// There are two ways to obtain sockets:
//
//   - [Activated]: a supervisor that holds them has started the process (LISTEN_PID,
//     LISTEN_FDS and LISTEN_FDNAMES, as systemd.socket(5) and sd_listen_fds(3)
//     describe them).
//   - [Request]: the process that has them now gives them away, over a Unix socket at which
//     it offers them ([Offer]).
//
// # The protocol
//
// Each message is one line of text on a stream socket. N is the new process, O the old one:
//
//	N  {"version":1}
//	O  {"version":1,"sockets":[{"name":"listen","addr":"127.0.0.1:8080"}],"gossip":"10.0.0.1:7946"}
//	   with the descriptors of the sockets, in their order (SCM_RIGHTS); "tickets" may
//	   follow, the keys of its TLS session tickets in base64
//	N  state
//	O  state      with the descriptor of a pipe, to which O writes its state until it exits
//	N  yield      O must leave the gossip, since the two cannot share its address
//	O  yielded
//	N  ready      N accepts connections from now on
//	O  taken      O has stopped accepting, and exits when it is done
//
// Only the first two messages are required. O serves as usual until "ready". If N disappears before that, O
// rejoins the gossip. If O disappears, N continues alone. If N is not ready within [ReadyTimeout], O sends
// "enough" and keeps running, and N must exit.
//
// Each side accepts only a peer that runs as the same user or as root: the socket file has mode 0600, and
// on Linux both check the peer's credentials.
//
// # Goroutines and locks
//
// [Offer.Run] runs in its caller's goroutine and starts no others. There are no locks.
package handover
