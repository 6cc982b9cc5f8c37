# Settings of comet serve. Flags and the environment go before this file.
# DURATION is 1m30s, 500ms, or a bare number of milliseconds.
# BYTES is a number, alone or with KiB, MiB or GiB.
# Lists are [A, B], or a line with a dash for each.

# Where clients, balancers and other comets connect, HOST:PORT; without a host
# it is this node's one private address; port 0 is any that is free.
# Value: ADDR.
listen: "127.0.0.1:8081"

# The comet's stable name, as no other comet of the cloud has it. The default is
# the host name.
# Value: NAME.
#name: node-1

# Where the gossip listens, on TCP and UDP. Empty: no gossip.
# Value: ADDR.
#gossip: ""

# This node's gossip address as others see it. The default is that of --gossip,
# with this node's private address where that is every interface.
# Value: ADDR.
#gossip-advertise: ""

# Gossip addresses of other nodes. One live one is enough; names are resolved
# anew at each try.
# Value: a list of ADDR.
#join: []

# Where /healthz, /readyz, /metrics, /sessions, /channels, /log-level and
# /debug/pprof/ are served. Empty: nowhere.
# Value: ADDR.
#admin: ""

# A file to write the addresses to that were got, in lines SETTING=ADDR:
# listen=127.0.0.1:8080 and so on, for each setting that is an address to listen
# on.
# Value: FILE.
#port-file: ""

# The least severe lines that are logged, to the standard error.
# Value: debug|info|warn|error.
#log-level: info

# Keys of the gossip, base64 of 16, 24 or 32 bytes; the first encrypts, all
# decrypt.
# A secret: set HALLEY_CLUSTER_KEY or HALLEY_CLUSTER_KEY_FILE.

# The bearer token that the admin asks for.
# A secret: set HALLEY_ADMIN_TOKEN or HALLEY_ADMIN_TOKEN_FILE.

# The prefix under which Bayeux is spoken.
# Value: PATH.
#path: "/cometd"

# How other comets and the balancers reach this one, never through a balancer
# (its Oort URL). The default is made from the address of --listen and --path.
# Value: URL.
#url: ""

# Comets that do not gossip, by their Oort URLs.
# Value: a list of URL.
#oort: []

# Channels observed on all comets whether or not a client here listens.
# Value: a list of CHANNEL.
#oort-channels: []

# Within how long after SIGTERM all clients have been sent away, goodbye has
# been said and the process has ended.
# Value: DURATION.
#drain-timeout: 25s

# For how long a /meta/connect is held.
# Value: DURATION.
#timeout: 20s

# The pause that clients are advised to make between two /meta/connect.
# Value: DURATION.
#interval: 0s

# For how long a session lives without a /meta/connect, beyond the interval.
# Value: DURATION.
#max-interval: 10s

# For how long a session lives without a message of its client while its
# /meta/connect is held; it must exceed the timeout. 0 or less: for as long as
# that takes.
# Value: DURATION.
#max-processing: 0s

# How often expired sessions are looked for.
# Value: DURATION.
#sweep-period: 997ms

# Put maxInterval into the advice, with which clients that were away for long
# handshake by themselves.
# Value: true or false.
#handshake-reconnect: false

# Let a publisher that has subscribed get its own messages.
# Value: true or false.
#broadcast-to-publisher: true

# Let messages leave with the replies to /meta/connect only.
# Value: true or false.
#meta-connect-deliver-only: false

# Send what is queued for a session while it is made with the reply to its
# handshake.
# Value: true or false.
#allow-message-delivery-during-handshake: false

# Offer acknowledged messages to clients that ask for them.
# Value: true or false.
#ack-extension: true

# Refuse message ids that are not letters and digits.
# Value: true or false.
#validate-message-fields: true

# Channels and patterns whose messages may wait for others to leave with, for
# the time that follows or for --max-lazy-timeout.
# Value: a list of CHANNEL[=TIME].
#lazy-channels: []

# For how long a lazy message waits at most.
# Value: DURATION.
#max-lazy-timeout: 5s

# Let whoever knows a clientId speak for it, also without the browser cookie of
# its handshake.
# Value: true or false.
#trust-client-session: true

# How many /meta/connect are held at once for one browser cookie; 0: none,
# negative: any number. Clients without the cookie are not limited.
# Value: CONNECTS.
#max-sessions-per-browser: 1

# The interval at which sessions beyond that are advised to poll; 0 refuses
# them.
# Value: DURATION.
#multi-session-interval: 2s

# The HTTP status of a held /meta/connect that a newer one replaced.
# Value: STATUS.
#duplicate-meta-connect-http-response-code: 500

# The largest request body or WebSocket message.
# Value: BYTES.
#max-message-size: 64KiB

# How many messages may wait for a session.
# Value: MESSAGES.
#max-queue: 5000

# How much may wait for a session.
# Value: BYTES.
#max-queue-bytes: 4MiB

# How much may wait for all sessions together.
# Value: BYTES.
#max-total-queue-bytes: 1GiB

# What happens to a message that finds no room: it ends the session, or it is
# dropped.
# Value: cut|drop.
#full-queue: cut

# By how much the limits of a session are larger for other comets.
# Value: FACTOR.
#peer-queue-factor: 16

# How many clients may have a session; 0: any number.
# Value: SESSIONS.
#max-sessions: 0

# How many channels and patterns a session may subscribe to; 0: any number.
# Value: CHANNELS.
#max-subscriptions: 1000

# How many channels and patterns may have subscribers; 0: any number.
# Value: CHANNELS.
#max-channels: 200000

# The transports that are accepted, in the order in which they are announced.
# Value: a list of TRANSPORT.
#allowed-transports: [websocket, long-polling, callback-polling]

# Web origins that may use this comet, as https://a.example or
# https://*.a.example; * is any. Empty: those of the same host.
# Value: a list of ORIGIN.
#origins: []

# The parameter of a GET that names the JSONP callback.
# Value: NAME.
#callback-parameter: jsonp

# How long that name may be.
# Value: CHARACTERS.
#callback-parameter-max-length: 64

# The subprotocol that a WebSocket must offer. Empty: none is needed.
# Value: NAME.
#ws-protocol: ""

# Let WebSocket clients negotiate permessage-deflate.
# Value: true or false.
#ws-enable-extension-permessage-deflate: true

# How many messages go into one WebSocket frame; 0 or less: all that wait.
# Value: MESSAGES.
#ws-messages-per-frame: 1

# How long a WebSocket may be silent before it is closed.
# Value: DURATION.
#ws-idle-timeout: 5m0s

# Refuse a clientId on another WebSocket than that of its handshake.
# Value: true or false.
#ws-require-handshake-per-connection: false

# How long a client may take nothing from its connection before it is closed.
# Value: DURATION.
#write-timeout: 10s

# How long a request may take to come in.
# Value: DURATION.
#read-timeout: 30s

# How long a connection is kept between requests.
# Value: DURATION.
#idle-timeout: 2m0s

# How long the end waits for clients to take what is queued for them.
# Value: DURATION.
#shutdown-timeout: 5s

# How many sessions a second are sent away, at least, when the comet leaves.
# Value: SESSIONS.
#drain-rate: 1000

# The browser cookie that pins a client to a comet.
# Value: NAME.
#browser-cookie-name: BAYEUX_BROWSER

# The domain of the browser cookie. Empty: the host that set it.
# Value: DOMAIN.
#browser-cookie-domain: ""

# The path of the browser cookie: it is sent with requests under it.
# Value: PATH.
#browser-cookie-path: "/"

# How long the browser keeps the cookie; negative: until it ends.
# Value: SECONDS.
#browser-cookie-max-age: -1

# Let the browser send the cookie over TLS only.
# Value: true or false.
#browser-cookie-secure: false

# Hide the cookie from scripts.
# Value: true or false.
#browser-cookie-http-only: true

# The SameSite attribute of the cookie. Empty: none is sent.
# Value: Lax|Strict|None.
#browser-cookie-same-site: ""

# Let the browser keep a cookie of its own for each site that embeds the page
# (Partitioned).
# Value: true or false.
#browser-cookie-partitioned: false

# Tell clients that ask by how much their clock is wrong.
# Value: true or false.
#timesync-extension: false

# Write the time into every message and reply.
# Value: true or false.
#timestamp-extension: false

# After how long a client that only connects, and sends nothing else, is
# disconnected; 0: never.
# Value: DURATION.
#max-inactivity: 0s

# A PEM file with the certificate of --listen, the comet's own first. With it
# clients, balancers and other comets speak TLS (https, wss). It is read again
# when it changes.
# Value: FILE.
#tls-cert-file: ""

# A PEM file with the key of the certificate.
# Value: FILE.
#tls-key-file: ""

# A PEM file with the authorities that sign the certificates of other comets,
# for links to https and wss URLs. Empty: those of the system. It is read at the
# start.
# Value: FILE.
#oort-ca-file: ""

# A PEM file with the public keys (RSA, EC, Ed25519) or certificates by which
# clients' tokens are verified. It is read again when it changes. With this, or
# one of the next two, clients need a token (JWT).
# Value: FILE.
#jwt-key-file: ""

# The same, as a JSON Web Key Set.
# Value: FILE.
#jwt-jwks-file: ""

# The same, as one secret for HMAC, of at least 32 bytes.
# Value: FILE.
#jwt-secret-file: ""

# By which algorithms tokens may be signed. Empty: all that fit the keys. One of
# HS256, HS384, HS512, RS256, RS384, RS512, PS256, PS384, PS512, ES256, ES384,
# ES512, EdDSA.
# Value: a list of NAME.
#jwt-algorithms: []

# What iss must be in tokens. Empty: anything.
# Value: NAME.
#jwt-issuer: ""

# Names of which one must be in the aud of tokens. Empty: anything.
# Value: a list of NAME.
#jwt-audience: []

# By how much the clocks of those who sign tokens may differ from this one.
# Value: DURATION.
#jwt-leeway: 10s

# Refuse tokens without exp.
# Value: true or false.
#jwt-require-expiry: true

# Where the ext of a handshake may have the token. Where none has, it is taken
# from the header Authorization: Bearer.
# Value: a list of FIELD.
#jwt-fields: [token, "authentication.token"]

# End a session when its token has expired, so that its client comes with
# another.
# Value: true or false.
#jwt-end-expired: true

# Let clients in that bring no token, where others need a good one.
# Value: true or false.
#anonymous: false

# A YAML file with the rules about who may subscribe to, publish to and create
# which channels (docs/security.md). It is read again when it changes. Empty:
# everybody may.
# Value: FILE.
#rules-file: ""

# What all comets of the cloud know, and nobody else.
# A secret: set HALLEY_OORT_SECRET or HALLEY_OORT_SECRET_FILE.
