# Settings of comet serve. Flags and environment variables override this file.
# DURATION is like 1m30s or 500ms, or a number of milliseconds.
# BYTES is a number, optionally with KiB, MiB or GiB.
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

# Name of this comet. It must be unique in the cloud and stay the same after a
# restart. Defaults to the host name.
# Value: NAME.
#name: node-1

# Address for gossip, on TCP and UDP. Empty disables gossip.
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

# Channels and patterns whose messages are kept, so that clients miss nothing in
# a failover. Needs --store or --store-dir.
# Value: a list of CHANNEL.
#durable-channels: []

# The nodes of the store that the comets of a cloud share: nats://HOST:PORT of
# "comet store", or of a NATS of your own.
# Value: a list of URL.
#store: []

# Web origins to allow, such as https://a.example or https://*.a.example; *
# allows any origin, file:// allows apps that load their pages from files, and
# null allows all pages without an origin. Empty: pages of the same host only.
# Halley's comets refuse other origins; the balancer uses the list for the CORS
# headers of its own answers, and to refuse JSONP from other pages. Give both
# the same list.
# Value: a list of ORIGIN.
#origins: []

# PEM file with the public keys (RSA, EC, Ed25519) or certificates that verify
# clients' tokens (JWT). Reloaded when it changes. If this, --jwt-jwks-file or
# --jwt-secret-file is set, clients need a token.
# Value: FILE.
#jwt-key-file: ""

# ---- Secrets ----

# Keys that encrypt gossip, in base64, 16, 24 or 32 bytes each. The first key is
# used to encrypt; any of them may decrypt.
# A secret: set HALLEY_CLUSTER_KEY or HALLEY_CLUSTER_KEY_FILE.

# Bearer token that the admin listener requires.
# A secret: set HALLEY_ADMIN_TOKEN or HALLEY_ADMIN_TOKEN_FILE.

# Bearer token that can read /metrics and nothing else. It needs
# HALLEY_ADMIN_TOKEN, too.
# A secret: set HALLEY_METRICS_TOKEN or HALLEY_METRICS_TOKEN_FILE.

# Signs requests to --backend-url: whsec_ and 24 to 64 bytes in base64. To
# change it, give several with commas between them.
# A secret: set HALLEY_BACKEND_SECRET or HALLEY_BACKEND_SECRET_FILE.

# Secret that all comets of the cloud share. To change it, give several with
# commas between them. Each is accepted.
# A secret: set HALLEY_OORT_SECRET or HALLEY_OORT_SECRET_FILE.

# Token with which backends use the HTTP API: at least 32 characters. To change
# it, give several with commas between them. Without it, there is no API.
# A secret: set HALLEY_API_TOKEN or HALLEY_API_TOKEN_FILE.

# ---- The process ----

# URL path of the Bayeux endpoint. Paths below it belong to it, too.
# Value: PATH.
#path: "/cometd"

# Write the bound addresses to this file, one SETTING=ADDR per line, such as
# listen=127.0.0.1:8080.
# Value: FILE.
#port-file: ""

# Lowest level to log. The log goes to standard error.
# Value: debug|info|warn|error.
#log-level: info

# Format of the log. auto is text on a terminal and json elsewhere.
# Value: auto|json|text.
#log-format: auto

# How long the comet may take to stop after SIGTERM, including the time to move
# its clients away.
# Value: DURATION.
#drain-timeout: 25s

# Minimum number of sessions per second to move away when the comet stops.
# Value: SESSIONS.
#drain-rate: 1000

# How long to wait, as the last step of a shutdown, for clients to read what is
# queued for them. Counts towards --drain-timeout.
# Value: DURATION.
#shutdown-timeout: 5s

# Let the demo page of a balancer (--demo-page) crash this comet. Something else
# has to restart it. For demonstrations only.
# Value: true or false.
#demo-kill: false

# ---- The cloud ----

# Gossip address that other nodes should use. Defaults to --gossip. If that
# listens on all interfaces, this node's own address is used as the host.
# Value: ADDR.
#gossip-advertise: ""

# This comet's Oort URL, at which balancers and other comets reach it directly.
# Any further URLs are aliases. Defaults to the address of --listen with --path.
# Value: a list of URL.
#url: []

# Oort URLs of comets that do not gossip.
# Value: a list of URL.
#oort: []

# Channels that the other comets always forward to this one, even without a
# subscriber here.
# Value: a list of CHANNEL.
#oort-channels: []

# ---- Durable channels ----

# Directory for a store inside this comet. Only for a comet that serves alone.
# Value: DIR.
#store-dir: ""

# How long the store keeps a message.
# Value: DURATION.
#store-max-age: 24h0m0s

# How much the store keeps. The oldest messages make room.
# Value: BYTES.
#store-max-bytes: 1GiB

# Credentials file for a NATS of your own.
# Value: FILE.
#store-credentials: ""

# PEM file with the CAs that sign the certificate of a NATS of your own. Empty
# uses the system's.
# Value: FILE.
#store-ca: ""

# ---- Presence ----

# Channels and patterns on which clients and backends can ask which users are
# subscribed.
# Value: a list of CHANNEL.
#presence-channels: []

# ---- Protocol ----

# How long to hold a /meta/connect.
# Value: DURATION.
#timeout: 20s

# How long clients should pause between /meta/connect requests.
# Value: DURATION.
#interval: 0s

# How long to wait for a client's next /meta/connect, on top of --interval,
# before its session expires.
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

# Maximum size of a request body or a WebSocket message.
# Value: BYTES.
#max-message-size: 64KiB

# Maximum number of messages queued for a session.
# Value: MESSAGES.
#max-queue: 5000

# Maximum size of the queue of a session.
# Value: BYTES.
#max-queue-bytes: 4MiB

# Maximum size of all queues together.
# Value: BYTES.
#max-total-queue-bytes: 1GiB

# What to do with a message for a full queue: cut ends the session, drop drops
# the message.
# Value: cut|drop.
#full-queue: cut

# The queue for another comet may be this many times as large as the queue for a
# client.
# Value: FACTOR.
#peer-queue-factor: 16

# Maximum number of clients with a session. 0 means no limit.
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
# holds none, a negative number means no limit. Clients without the cookie are
# not limited.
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

# WebSocket subprotocol that clients must offer. Empty: none is required.
# Value: NAME.
#ws-protocol: ""

# Allow compression on WebSockets (permessage-deflate).
# Value: true or false.
#ws-enable-extension-permessage-deflate: true

# Maximum number of messages in a WebSocket frame. 0 or less puts all that are
# queued into one.
# Value: MESSAGES.
#ws-messages-per-frame: 1

# Close a WebSocket when nothing has been received on it for this long.
# Value: DURATION.
#ws-idle-timeout: 5m0s

# Reject a clientId on any WebSocket other than the one of its handshake.
# Value: true or false.
#ws-require-handshake-per-connection: false

# ---- The browser cookie ----

# Name of the cookie that keeps a browser on its comet.
# Value: NAME.
#browser-cookie-name: BAYEUX_BROWSER

# Domain of the cookie. Empty: the host that set it.
# Value: DOMAIN.
#browser-cookie-domain: ""

# Path of the cookie. Browsers send it with requests below this path.
# Value: PATH.
#browser-cookie-path: "/"

# How long browsers keep the cookie. Negative: until they are closed.
# Value: SECONDS.
#browser-cookie-max-age: -1

# Send the cookie over TLS only (Secure).
# Value: true or false.
#browser-cookie-secure: false

# Hide the cookie from scripts (HttpOnly).
# Value: true or false.
#browser-cookie-http-only: true

# SameSite attribute of the cookie. By default the attribute is omitted.
# Value: Lax|Strict|None.
#browser-cookie-same-site: ""

# Keep a separate cookie for each site that embeds the page (Partitioned).
# Value: true or false.
#browser-cookie-partitioned: false

# ---- TLS and origins ----

# Use TLS on --listen with the certificates in these PEM files, the leaf first
# in each. With several, clients get the one for the host name they ask for, or
# else the first. The files are reloaded when they change. HALLEY_TLS_CERT is
# ignored if it seems to be meant for the balancer (docs/settings.md).
# Value: a list of FILE.
#tls-cert: []

# PEM files with the private keys, in the same order.
# Value: a list of FILE.
#tls-key: []

# PEM file with the CAs that sign the certificates of comets with an https URL.
# Empty uses the system's.
# Value: FILE.
#comet-ca: ""

# Request headers that pages of other origins may send in addition to those of
# Bayeux clients, such as traceparent,baggage; * allows any. Use the same list
# for balancers and comets.
# Value: a list of HEADER.
#cors-headers: ["*"]

# ---- Tokens and rules ----

# JSON Web Key Set with such keys, instead of --jwt-key-file: a file, or the
# https URL at which an identity provider publishes it (jwks_uri).
# Value: FILE.
#jwt-jwks-file: ""

# File with an HMAC secret of at least 32 bytes, instead of --jwt-key-file.
# Value: FILE.
#jwt-secret-file: ""

# Signature algorithms to accept, any of HS256, HS384, HS512, RS256, RS384,
# RS512, PS256, PS384, PS512, ES256, ES384, ES512, EdDSA. Empty: all that fit
# the keys.
# Value: a list of NAME.
#jwt-algorithms: []

# Required issuer (iss) of tokens. Empty accepts any.
# Value: NAME.
#jwt-issuer: ""

# Accepted audiences (aud) of tokens. Empty accepts any.
# Value: a list of NAME.
#jwt-audience: []

# How far the clocks of token issuers may differ from this one.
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

# Accept clients without a token or --backend-cookie. One that is sent still has
# to be valid.
# Value: true or false.
#anonymous: false

# YAML file with rules for who may subscribe to, publish to and create which
# channels (docs/security.md). Reloaded when it changes. Empty: everyone may do
# everything.
# Value: FILE.
#rules-file: ""

# Claim of a client's token that names its user, such as sub. Messages to that
# user reach all its sessions, on any comet. Empty: sub if HALLEY_API_TOKEN,
# --backend-cookie or --presence-channels is set, and otherwise sessions have no
# user.
# Value: NAME.
#user-claim: ""

# ---- The backend ----

# Where the comet asks your backend: https, or http in a network that you trust.
# Rules with ask need it.
# Value: URL.
#backend-url: ""

# Cookie by which the backend identifies clients without a token.
# Value: NAME.
#backend-cookie: ""

# Service channels and patterns whose messages and remote calls the backend
# answers.
# Value: a list of CHANNEL.
#backend-channels: []
