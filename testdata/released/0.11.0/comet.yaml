# Settings of comet serve. Flags and environment variables override this file.
# DURATION is like 30d, 1m30s or 500ms. A bare number means milliseconds.
# SECONDS is a number of seconds, or a duration like 30d.
# BYTES is a number, optionally with a unit like KiB or GB.
# Lists are [A, B], or one line with a dash per entry.

# ---- Common settings ----

# Address for clients, balancers and other comets, HOST:PORT. Port 0 picks a
# free one, and host 0.0.0.0 means all interfaces. To use this node's address
# without writing it out, give a network (10.1.0.0/16:8080), an interface
# (eth1:8080) or no host (:8080). The last form prefers private and IPv4
# addresses, and fails if several fit. The settings for other addresses accept
# the same forms.
# Value: ADDR.
listen: "127.0.0.1:8081"

# Name of this comet. It must be unique in the cluster, because a newer comet
# with the same name is treated as a restart of this one. Defaults to the host
# name.
# Value: NAME.
#name: node-1

# Address for gossip, the protocol by which balancers and comets find each
# other. It uses TCP and UDP. Empty disables gossip.
# Value: ADDR.
#gossip: ""

# Gossip addresses of other nodes. It is enough if one of them is running. Names
# are resolved again on each attempt.
# Value: a list of ADDR.
#join: []

# Address of the admin listener, with /healthz, /readyz, /metrics, /sessions,
# /channels, /log-level and /debug/pprof/. Empty disables it.
# Value: ADDR.
#admin: ""

# Channels and patterns whose messages are stored, so that clients miss nothing
# in a failover. This needs --store or --store-dir.
# Value: a list of CHANNEL.
#durable-channels: []

# URLs of the store that all comets of a cluster share, as nats://HOST:PORT.
# List the nodes of "comet store", or those of your own NATS server.
# Value: a list of URL.
#store: []

# Web origins to allow, such as https://a.example or https://*.a.example. The
# value * allows any origin, file:// allows apps that load their pages from
# files, and null allows all pages without an origin. If empty, only pages from
# the same host are allowed. Halley's comets refuse other origins. The balancer
# uses the list for the CORS headers of its own responses, and to refuse JSONP
# from other origins. Use the same list for balancers and comets.
# Value: a list of ORIGIN.
#origins: []

# PEM file with the public keys (RSA, EC, Ed25519) or certificates that verify
# clients' tokens (JWT). The file is reloaded when it changes. If
# --jwt-key-file, --jwt-jwks-file or --jwt-secret-file is set, clients need a
# token.
# Value: FILE.
#jwt-key-file: ""

# ---- Secrets ----

# Bearer token that the admin listener requires.
# A secret: set HALLEY_ADMIN_TOKEN or HALLEY_ADMIN_TOKEN_FILE.

# Bearer token that can read /metrics and nothing else. HALLEY_ADMIN_TOKEN must
# also be set.
# A secret: set HALLEY_METRICS_TOKEN or HALLEY_METRICS_TOKEN_FILE.

# Keys that encrypt gossip, in base64, 16, 24 or 32 bytes each. The first key is
# used to encrypt; any of them may decrypt.
# A secret: set HALLEY_CLUSTER_KEY or HALLEY_CLUSTER_KEY_FILE.

# Secret that signs requests to --backend-url: whsec_ followed by 24 to 64 bytes
# in base64. To rotate it, list several secrets separated by commas.
# A secret: set HALLEY_BACKEND_SECRET or HALLEY_BACKEND_SECRET_FILE.

# Secret that all comets of a cluster must share. To rotate it, list several
# secrets separated by commas; all of them are accepted.
# A secret: set HALLEY_OORT_SECRET or HALLEY_OORT_SECRET_FILE.

# Token that backends send to use the HTTP API, at least 32 characters long. To
# rotate it, list several tokens separated by commas. Without a token, the API
# is disabled.
# A secret: set HALLEY_API_TOKEN or HALLEY_API_TOKEN_FILE.

# ---- The process ----

# URL path of the Bayeux endpoint. Requests for paths below it also count as
# Bayeux requests.
# Value: PATH.
#path: "/cometd"

# Write the bound addresses to this file, one SETTING=ADDR per line, such as
# listen=127.0.0.1:8080.
# Value: FILE.
#port-file: ""

# Lowest level to log. The log goes to standard error.
# Value: debug|info|warn|error.
#log-level: info

# Format of the log. auto writes text to a terminal and json otherwise.
# Value: auto|json|text.
#log-format: auto

# How long the comet may take to stop after SIGTERM, including the time to move
# its clients away.
# Value: DURATION.
#drain-timeout: 25s

# How many sessions per second to move away when the comet stops, or more if
# time is short. Slow moves lower it. It also paces the sessions that end after
# a change of keys or rules.
# Value: SESSIONS.
#drain-rate: 1000

# How long to wait, as the last step of a shutdown, for clients to read what is
# queued for them. This time counts towards --drain-timeout.
# Value: DURATION.
#shutdown-timeout: 5s

# Let sessions continue at another comet when this one stops, is drained or is
# rebalanced, so that their clients miss nothing and do not handshake again. If
# any comet has this off, no session moves.
# Value: true or false.
#move-sessions: true

# Let the demo page of a balancer (--demo-page) crash this comet. A supervisor
# such as Docker has to restart it. For demonstrations only.
# Value: true or false.
#demo-kill: false

# ---- The cluster ----

# Gossip address that other nodes should use. Defaults to --gossip. If that
# listens on all interfaces, this node's own address is used as the host.
# Value: ADDR.
#gossip-advertise: ""

# This comet's Oort URL, at which balancers and other comets reach it directly.
# Any further URLs are aliases. Defaults to the address of --listen with --path.
# Value: a list of URL.
#url: []

# Oort URLs of servers to link with that do not use gossip, such as CometD
# servers. Oort is the protocol between the servers of a cluster, which CometD
# calls a cloud.
# Value: a list of URL.
#oort: []

# Channels that other comets and CometD servers always forward to this comet,
# even without a local subscriber.
# Value: a list of CHANNEL.
#oort-channels: []

# ---- Durable channels ----

# Directory for a store embedded in this comet. Use it only for a comet that is
# not part of a cluster.
# Value: DIR.
#store-dir: ""

# Retention time of stored messages. An expired message can remain on disk for
# longer. The default never lowers a store's limit.
# Value: DURATION.
#store-max-age: 24h0m0s

# Maximum total size of stored messages. When the store is full, the oldest
# messages are deleted. The default never lowers a store's limit.
# Value: BYTES.
#store-max-bytes: 1GiB

# Credentials file for your own NATS server.
# Value: FILE.
#store-credentials: ""

# PEM file with the certificate authorities (CAs) that sign the certificate of
# your own NATS server. If empty, the system's CAs are used.
# Value: FILE.
#store-ca: ""

# ---- Presence ----

# Channels and patterns on which clients and backends can ask which users are
# subscribed.
# Value: a list of CHANNEL.
#presence-channels: []

# ---- Protocol ----

# How long to hold a poll (a /meta/connect request) when there is no message to
# deliver.
# Value: DURATION.
#timeout: 20s

# How long clients should pause between /meta/connect requests.
# Value: DURATION.
#interval: 0s

# How long to wait for a client's next /meta/connect, on top of --interval,
# before its session expires. Unless this is set, sessions of Halley's own
# client get 45s.
# Value: DURATION.
#max-interval: 10s

# How long a session lives without a message from its client while its
# /meta/connect is held. Must be longer than --timeout. 0 or less means no
# limit.
# Value: DURATION.
#max-processing: 0s

# How often to look for expired sessions.
# Value: DURATION.
#sweep-period: 997ms

# Send maxInterval with the advice, so that a client can tell when its session
# has expired and handshake again by itself.
# Value: true or false.
#handshake-reconnect: false

# Deliver a message to its publisher, too, if it has subscribed.
# Value: true or false.
#broadcast-to-publisher: true

# Fields in the ext of a client's publish that reach subscribers, besides
# binary. Others may hold credentials.
# Value: a list of FIELD.
#publish-ext: []

# Deliver messages only with replies to /meta/connect.
# Value: true or false.
#meta-connect-deliver-only: false

# Send messages that are queued during a handshake together with its reply.
# Value: true or false.
#allow-message-delivery-during-handshake: false

# Reject message IDs that are not made of letters and digits.
# Value: true or false.
#validate-message-fields: true

# Channels and patterns whose messages may be held back and sent together with
# others, for up to TIME. TIME defaults to --max-lazy-timeout.
# Value: a list of CHANNEL[=TIME].
#lazy-channels: []

# Maximum delay of a lazy message. 0 disables delays.
# Value: DURATION.
#max-lazy-timeout: 5s

# Offer message acknowledgement to clients that ask for it.
# Value: true or false.
#ack-extension: true

# Offer the timesync extension, which tells clients by how much their clock is
# off.
# Value: true or false.
#timesync-extension: false

# Add the time to every message and reply.
# Value: true or false.
#timestamp-extension: false

# Disconnect clients that have sent nothing but /meta/connect for this long. 0
# disables it.
# Value: DURATION.
#max-inactivity: 0s

# ---- Limits ----

# Maximum size of a Bayeux message or an API request.
# Value: BYTES.
#max-message-size: 64KiB

# Maximum number of messages queued for a session. With 0, only
# --max-queue-bytes limits a client's queue.
# Value: MESSAGES.
#max-queue: 0

# Maximum total size of the messages queued for one session.
# Value: BYTES.
#max-queue-bytes: 4MiB

# Maximum memory for the queues of all clients. When it is reached, the largest
# queues give way. Unless this is set, it is at most half of the container's
# memory limit or of GOMEMLIMIT.
# Value: BYTES.
#max-total-queue-bytes: 1GiB

# What to do when a session's queue is full or a message is too large for its
# client: cut ends the session, and drop discards the new message.
# Value: cut|drop.
#full-queue: cut

# The queue for another comet may be this many times as large as the queue for a
# client. A --max-queue of 0 counts as 5000 here.
# Value: FACTOR.
#peer-queue-factor: 16

# Maximum number of clients with a session. With 0, only the limit on open files
# applies.
# Value: SESSIONS.
#max-sessions: 0

# Maximum number of channels and patterns that a session may subscribe to. 0
# means no limit.
# Value: CHANNELS.
#max-subscriptions: 1000

# Maximum number of channels and patterns with subscribers. 0 means no limit.
# Value: CHANNELS.
#max-channels: 200000

# How long it may take to receive the header of a request and, under --path, its
# body.
# Value: DURATION.
#read-timeout: 30s

# Close the connection of a client that has stopped reading for this long.
# Value: DURATION.
#write-timeout: 10s

# Close a client connection that has been idle between requests for this long.
# Value: DURATION.
#idle-timeout: 2m0s

# ---- Transports ----

# Transports to accept, in the order in which they are announced.
# Value: a list of TRANSPORT.
#allowed-transports: [websocket, long-polling, callback-polling]

# Accept a clientId even if the request lacks the browser cookie from that
# session's handshake.
# Value: true or false.
#trust-client-session: true

# How many /meta/connect requests to hold at a time for one browser cookie. 0
# holds none, and a negative number means no limit. Clients without the cookie
# are not limited.
# Value: CONNECTS.
#max-sessions-per-browser: 1

# How often sessions beyond --max-sessions-per-browser should poll. 0 refuses
# their /meta/connect requests.
# Value: DURATION.
#multi-session-interval: 2s

# HTTP status for a held /meta/connect that a newer one replaces.
# Value: STATUS.
#duplicate-meta-connect-http-response-code: 500

# Query parameter with the name of the JSONP callback.
# Value: NAME.
#callback-parameter: jsonp

# Maximum length of the JSONP callback's name.
# Value: CHARACTERS.
#callback-parameter-max-length: 64

# WebSocket subprotocol that clients must offer. If empty, no subprotocol is
# required.
# Value: NAME.
#ws-protocol: ""

# Allow compression on WebSockets (permessage-deflate).
# Value: true or false.
#ws-enable-extension-permessage-deflate: true

# Maximum number of messages in a WebSocket frame. 0 or less puts all queued
# messages into one frame.
# Value: MESSAGES.
#ws-messages-per-frame: 1

# Close a WebSocket when nothing has been received on it for this long.
# Value: DURATION.
#ws-idle-timeout: 5m0s

# Reject a clientId on any WebSocket other than the one of its handshake.
# Value: true or false.
#ws-require-handshake-per-connection: false

# ---- The browser cookie ----

# Name of the browser cookie, which identifies a browser and keeps it on its
# server.
# Value: NAME.
#browser-cookie-name: BAYEUX_BROWSER

# Domain of the cookie. If empty, the cookie is sent only to the host that set
# it.
# Value: DOMAIN.
#browser-cookie-domain: ""

# Path of the cookie. Browsers send it with requests below this path.
# Value: PATH.
#browser-cookie-path: "/"

# How long browsers keep the cookie. With a negative value, they keep it until
# they are closed.
# Value: SECONDS.
#browser-cookie-max-age: -1

# Send the cookie over TLS only (Secure).
# Value: true or false.
#browser-cookie-secure: false

# Hide the cookie from scripts (HttpOnly).
# Value: true or false.
#browser-cookie-http-only: true

# SameSite attribute of the cookie. By default it is omitted, but a page on
# another site gets the cookie over HTTPS as None, Secure and Partitioned.
# Value: Lax|Strict|None.
#browser-cookie-same-site: ""

# Keep a separate cookie for each site that embeds the page (Partitioned).
# Value: true or false.
#browser-cookie-partitioned: false

# ---- TLS and origins ----

# Use TLS on --listen with the certificates in these PEM files, each with the
# leaf certificate first. With several files, a client gets the certificate for
# the host name that it asks for, or else the first certificate. The files are
# reloaded when they change. HALLEY_TLS_CERT is ignored if it seems to be meant
# for the balancer (docs/reference/settings.md).
# Value: a list of FILE.
#tls-cert: []

# PEM files with the private keys, in the same order as --tls-cert.
# Value: a list of FILE.
#tls-key: []

# PEM file with the certificate authorities (CAs) that sign the certificates of
# servers with an https URL. If empty, the system's CAs are used.
# Value: FILE.
#comet-ca: ""

# Request headers that pages of other origins may send in addition to those of
# Bayeux clients, such as traceparent,baggage; * allows any. Use the same list
# for balancers and comets.
# Value: a list of HEADER.
#cors-headers: ["*"]

# ---- Tokens and rules ----

# JSON Web Key Set that verifies clients' tokens, instead of --jwt-key-file.
# Give a file, or the https URL at which an identity provider publishes its keys
# (jwks_uri).
# Value: FILE.
#jwt-jwks-file: ""

# File with an HMAC secret of at least 32 bytes, instead of --jwt-key-file.
# Value: FILE.
#jwt-secret-file: ""

# Signature algorithms to accept, any of HS256, HS384, HS512, RS256, RS384,
# RS512, PS256, PS384, PS512, ES256, ES384, ES512, EdDSA. If empty, all
# algorithms that match the keys are accepted.
# Value: a list of NAME.
#jwt-algorithms: []

# Required issuer (iss) of tokens. If empty, any issuer is accepted.
# Value: NAME.
#jwt-issuer: ""

# Accepted audiences (aud) of tokens. The value none accepts tokens without one,
# and is the default with public keys. Required with keys from a URL.
# Value: a list of NAME.
#jwt-audience: []

# How far the clocks of token issuers may differ from this comet's clock.
# Value: DURATION.
#jwt-leeway: 10s

# Reject tokens that do not expire (exp).
# Value: true or false.
#jwt-require-expiry: true

# Fields in the ext of a handshake that may contain the token. If none does, the
# token is read from the header Authorization: Bearer.
# Value: a list of FIELD.
#jwt-fields: [token, "authentication.token"]

# End a session when its token expires, so that the client returns with a new
# one.
# Value: true or false.
#jwt-end-expired: true

# Accept anonymous users, who send neither a token nor --backend-cookie. A token
# or cookie that is sent must still be valid.
# Value: true or false.
#anonymous: false

# YAML file with rules for who may subscribe to, publish to and create which
# channels (docs/reference/channel-rules.md). The file is reloaded when it
# changes. Without rules, every client may use every channel, so tokens,
# --backend-cookie and --oort require them.
# Value: FILE.
#rules-file: ""

# Token claim that names a client's user, such as sub. A message to that user
# reaches all of the user's sessions, on any comet. If empty, the claim is sub
# when HALLEY_API_TOKEN, --backend-cookie or --presence-channels is set;
# otherwise sessions have no user.
# Value: NAME.
#user-claim: ""

# ---- The backend ----

# URL at which the comet calls your backend. Use https, or http in a network
# that you trust. Rules with ask need this setting.
# Value: URL.
#backend-url: ""

# Name of the cookie by which your backend identifies clients that have no
# token.
# Value: NAME.
#backend-cookie: ""

# Service channels and patterns whose messages and remote calls are passed to
# your backend.
# Value: a list of CHANNEL.
#backend-channels: []
