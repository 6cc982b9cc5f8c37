// Package access provides the security policy that the program comet uses. It authenticates clients with JSON Web
// Tokens, and checks their use of channels against rules from a file. [New] creates a [Policy] from a [Config],
// [Policy.Install] adds it to a comet, and [Policy.Run] reloads its files and ends sessions whose tokens have expired.
//
// # Tokens
//
// The client sends its token with the handshake, either in one of the ext fields listed in [Config.Fields] or in the
// Authorization header ("Bearer …") of the HTTP request or WebSocket upgrade. After that, the clientId alone identifies
// the session, as usual in Bayeux.
//
// A token is valid if it is signed with one of the keys, using an algorithm that fits that key. HS256, HS384 and HS512
// need a secret of at least 256, 384 and 512 bits respectively. RS… and PS… need an RSA key of at least 2048 bits, ES…
// a key on the matching curve, and EdDSA an Ed25519 key. The header of the token can select one of the keys, but not
// how a key is used, and "none" fits no key. In addition, exp, nbf, iss and aud must be valid. Tokens with a crit
// header are refused, and iat is ignored.
//
//	event                                    what the client sees                     reason
//	no token, and anonymous is not allowed   403::handshake_denied, advice none       missing
//	an invalid token                         the same, even if anonymous is allowed   any other value
//	the keys of a URL may be out of date,    403:keys_pending:handshake_denied,       keys_pending
//	or the token's key may return            advice handshake in 2 to 5 s
//	the token expires (after the leeway)     within 2 s, its connect is answered      -
//	                                         with 402, advice handshake
//
// A client whose token has expired can thus return with a new one. With the old one it is refused, and
// gives up.
//
// A session can also get a new token for the same user, in the ext of a /meta/token; see [Policy.RenewToken]. Its claims
// and its expiry then replace the old ones. If the backend gives no clear answer about one of the session's subscriptions,
// the token is refused with backend_unavailable.
//
// # Rules
//
// Rules can only grant something. What no rule grants is denied with 403:denied_by_not_granting:subscribe_denied (or
// publish_denied, create_denied, channel_create_denied), the errors of CometD's authorizers. Without a rules file,
// everything is allowed. [Rules.Decide] makes the whole decision. To subscribe to a pattern, a client needs a rule that
// covers all of it. Creating a channel needs a permission of its own only if some rule in the file lists create;
// otherwise, every client that may subscribe or publish may also create the channel. Rules apply when a client
// subscribes or publishes, and when they change; see "Files".
//
// A placeholder for aud, sub or iss grants nothing if the claim is a list. Identity providers add audiences of their own to aud, and a
// list is not a valid sub or iss.
//
// A number with a leading zero in a condition causes a warning. It matches only if its octal and decimal readings agree, as for 007.
//
// Rules do not apply to other comets of the cloud, to local sessions, or to what the program itself
// publishes.
//
// Of the rules that grant a publish, one must have room in its [Limit], or have none. If any has Sender, the message
// gets its publisher's user.
//
// # The backend
//
// With [Config.Backend], a handshake without a token may have a cookie instead, if [comet.Message.OriginChecked]. The user
// that the backend names becomes the claims sub and [Config.UserClaim]. A cookie that it refuses is like an invalid token;
// one from another page, or with the user null, is like none. Over WebSocket, the cookie is that of the upgrade, and counts
// only while it is current ([comet.Message.HeadersSent]). Its session ends in time whatever [Config.EndExpired] says.
//
// A rule with ask leaves the decision to the backend, unless another rule allows the operation. It is never asked about
// create. Without a clear answer, the reason in the error is backend_unavailable, and
//
//	a handshake   is advised to come again in 2 to 5 s, after [backend.ErrBlocked] in 9 to 12 s
//	a subscribe   is asked about until there is one; a yes ends its session with advice handshake; Faye's client is
//	              told that it has succeeded, unless halley.js keeps it waiting. [backend.ErrNotFound] is final after five minutes
//	a publish     only fails
//
// # Files
//
// The files with keys and rules are checked for changes every 5 s. If a changed file is invalid, its
// former content stays in use, and the failure is logged and counted ([files.Watcher]).
//
// A change applies to new operations at once. When the next check confirms it, it ends the subscriptions that the rules now
// deny, and the sessions whose tokens no key verifies. If a subscription now needs the backend's consent, its session ends.
//
// The sessions of a key that has left a file all end at once.
// For 15 minutes after a key has left its file or URL, its tokens are refused with keys_pending, because a wrong file can be
// repaired, and a provider's replicas and caches can disagree. That holds for the last 64 withdrawn keys.
//
// Clients repeat a denied subscribe only in a new session. So a session also ends if the rules now give it more for a
// subscription that they have refused or ended, or that the backend has refused, unless it has subscribed or unsubscribed since.
// A session remembers 32 denials, and takes them along when it moves. If the rules have denied it more, it ends when any rule changes.
//
// Those sessions end at [comet.Config.DrainRate]. Each is judged again when its turn comes.
//
// # Keys from a URL
//
// Run fetches them at its start, every 5 minutes, and when no key verifies a token, but always 10 s after the last
// fetch at the earliest. No handshake waits for that. A token that no key verifies is refused for good only after a
// fetch that began later than the token first came. While the provider does not answer with a key set, the keys in use
// stay. A withdrawn key ends its sessions when the next fetch, 10 s later, has other usable keys too. These sessions end at the drain
// rate, ahead of those of changed rules, unless the key returns. Until its turn, such a session still gets the messages of its
// subscriptions. It ends at once if it subscribes or publishes.
// Redirects are not followed, and secrets in the set are skipped.
//
// # Goroutines and locks
//
// Run has one goroutine for each file or URL and one for the paced ending of sessions, and checks every second which tokens have expired. The current
// keys and rules are immutable and are replaced as a whole. The locks, for the expiring sessions, for limits, for
// a session's denials and for the tokens that wait for keys, are leaves.
package access
