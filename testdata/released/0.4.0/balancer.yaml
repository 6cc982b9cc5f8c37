# Settings of balancer serve. Flags and environment variables override this file.
# DURATION is like 1m30s or 500ms, or a number of milliseconds.
# BYTES is a number, optionally with a unit like KiB or GB.
# Lists are [A, B], or one line with a dash per entry.

# ---- Common settings ----

# Address for clients, HOST:PORT. Port 0 picks a free one, and host 0.0.0.0
# means all interfaces. To use this node's address without writing it out, give
# a network (10.1.0.0/16:8080), an interface (eth1:8080) or no host (:8080). The
# last form prefers private and IPv4 addresses, and fails if several fit. The
# settings for other addresses accept the same forms.
# Value: ADDR. Needs a restart.
listen: "127.0.0.1:8080"

# Comets to use besides those found by gossip: http://host:port or
# https://host:port, dns://name:port for every address of a name, or
# srv://_service._tcp.name for SRV records (dns+https, srv+https for TLS).
# Options follow after a space: name=NAME for display, weight=N, backup, ipv4,
# ipv6. Balancers with the same list route clients alike.
# Value: a list of URL. Can be reloaded.
comets: ["http://127.0.0.1:8081"]

# Address for gossip, on TCP and UDP. Empty disables gossip.
# Value: ADDR. Needs a restart.
#gossip: ""

# Gossip addresses of other nodes. It is enough if one of them is running. Names
# are resolved again on each attempt.
# Value: a list of ADDR. Needs a restart.
#join: []

# Address of the admin listener, with a web page for operators, /healthz,
# /readyz, /metrics, /comets, /log-level and /debug/pprof/. Empty disables it.
# Value: ADDR. Needs a restart.
#admin: ""

# Use TLS on --tls-listen, or on --listen if --tls-listen is empty, with the
# certificates in these PEM files, the leaf first in each. With several, clients
# get the one for the host name they ask for, or else the first. The files are
# reloaded when they change.
# Value: a list of FILE. Needs a restart.
#tls-cert: []

# PEM files with the private keys, in the same order.
# Value: a list of FILE. Needs a restart.
#tls-key: []

# Web origins to allow, such as https://a.example or https://*.a.example; *
# allows any origin, file:// allows apps that load their pages from files, and
# null allows all pages without an origin. Empty: pages of the same host only.
# Halley's comets refuse other origins; the balancer uses the list for the CORS
# headers of its own answers, and to refuse JSONP from other pages. Give both
# the same list.
# Value: a list of ORIGIN. Can be reloaded.
#origins: []

# Networks of proxies whose X-Forwarded-*, Forwarded and PROXY protocol headers
# are trusted.
# Value: a list of CIDR. Can be reloaded.
#trusted-proxies: []

# ---- Secrets ----

# Bearer token that the admin listener requires.
# Needs a restart.
# A secret: set HALLEY_ADMIN_TOKEN or HALLEY_ADMIN_TOKEN_FILE.

# Bearer token that can read /metrics and nothing else. It needs
# HALLEY_ADMIN_TOKEN, too.
# Needs a restart.
# A secret: set HALLEY_METRICS_TOKEN or HALLEY_METRICS_TOKEN_FILE.

# Keys that encrypt gossip, in base64, 16, 24 or 32 bytes each. The first key is
# used to encrypt; any of them may decrypt.
# Needs a restart.
# A secret: set HALLEY_CLUSTER_KEY or HALLEY_CLUSTER_KEY_FILE.

# ---- The process ----

# Additional address for clients that use TLS, HOST:PORT. To listen only here,
# add --listen "". If --tls-listen is not set and there is a certificate
# (--tls-cert), --listen uses TLS.
# Value: ADDR. Needs a restart.
#tls-listen: ""

# Name of this balancer in the gossip. Defaults to the host name.
# Value: NAME. Needs a restart.
#name: node-1

# URL path of the Bayeux endpoint. Paths below it belong to it, too.
# Value: PATH. Needs a restart.
#path: "/cometd"

# Write the bound addresses to this file, one SETTING=ADDR per line, such as
# listen=127.0.0.1:8080.
# Value: FILE. Needs a restart.
#port-file: ""

# Lowest level to log. The log goes to standard error.
# Value: debug|info|warn|error. Can be reloaded.
#log-level: info

# Format of the log. auto is text on a terminal and json elsewhere.
# Value: auto|json|text. Needs a restart.
#log-format: auto

# Reload the settings within 2 s when the --config file changes. SIGHUP always
# reloads them.
# Value: true or false. Needs a restart.
#watch-config: true

# Serve the page of `balancer demo` at / and /demo/. Anyone who opens it can
# drain comets, and kill those that run with --demo-kill. For demonstrations
# only.
# Value: true or false. Needs a restart.
#demo-page: false

# ---- Discovery ----

# Gossip address that other nodes should use. Defaults to --gossip. If that
# listens on all interfaces, this node's own address is used as the host.
# Value: ADDR. Needs a restart.
#gossip-advertise: ""

# File with more comets in the same format, one per line or as a YAML sequence.
# Checked for changes every second.
# Value: FILE. Needs a restart.
#comets-file: ""

# Pause between lookups of a name.
# Value: DURATION. Can be reloaded.
#dns-interval: 5s

# Name server to ask, HOST:PORT. Empty uses the system's.
# Value: ADDR. Needs a restart.
#dns-server: ""

# ---- Routing ----

# What ties a client to its comet, any of client-id, cookie, ip.
# Value: a list of KEY. Can be reloaded.
#keys: [client-id, cookie, ip]

# How to choose the comet of a new session or a browser's first page, unless a
# login decides. auto: handshakes over HTTP go to the less loaded of two random
# comets, except Faye's, which go by client address. WebSockets without a cookie
# go by load only if all comets gossip or --learn-sessions is set. load: like
# auto, but also by load for Faye, and for handshakes with only the
# application's cookies. ip: always by client address.
# Value: auto|load|ip. Can be reloaded.
#place: auto

# How many leading bits of an IPv4 address identify a client for routing.
# Value: BITS. Can be reloaded.
#ip-prefix4: 32

# How many leading bits of an IPv6 address identify a client for routing.
# Value: BITS. Can be reloaded.
#ip-prefix6: 64

# How long it takes until a comet that has just become healthy gets its full
# share of new sessions. 0 disables it.
# Value: DURATION. Can be reloaded.
#slow-start: 10s

# Cookie by which your former proxy kept users with their servers, so that they
# stay logged in. Its value is a server's name= in --comets, or ends in .NAME,
# as in a JSESSIONID with a route.
# Value: NAME. Can be reloaded.
#route-cookie: ""

# The listed servers keep their sessions in a common store, as Faye does with
# Redis. When one dies or drains, its clients keep their sessions and go on at
# another.
# Value: true or false. Can be reloaded.
#shared-sessions: false

# How many clientIds of other Bayeux servers to remember, so that clients
# without cookies stay on their comet. 0 disables it.
# Value: SESSIONS. Can be reloaded.
#learn-sessions: 0

# Forget a clientId remembered by --learn-sessions when its session has been
# idle for this long. A request over HTTP or a /meta/connect on a WebSocket
# counts as activity.
# Value: DURATION. Can be reloaded.
#learn-time: 5m0s

# ---- The browser cookie ----

# Name of the cookie that keeps a browser on its comet.
# Value: NAME. Can be reloaded.
#browser-cookie-name: BAYEUX_BROWSER

# Domain of the cookie. Empty: the host that set it.
# Value: DOMAIN. Can be reloaded.
#browser-cookie-domain: ""

# Path of the cookie. Browsers send it with requests below this path.
# Value: PATH. Can be reloaded.
#browser-cookie-path: "/"

# How long browsers keep the cookie. Negative: until they are closed.
# Value: SECONDS. Can be reloaded.
#browser-cookie-max-age: -1

# Send the cookie over TLS only (Secure).
# Value: true or false. Can be reloaded.
#browser-cookie-secure: false

# Hide the cookie from scripts (HttpOnly).
# Value: true or false. Can be reloaded.
#browser-cookie-http-only: true

# SameSite attribute of the cookie. By default the attribute is omitted.
# Value: Lax|Strict|None. Can be reloaded.
#browser-cookie-same-site: ""

# Keep a separate cookie for each site that embeds the page (Partitioned).
# Value: true or false. Can be reloaded.
#browser-cookie-partitioned: false

# ---- Health checks ----

# Type of health check: connect sends a small message that leaves no trace,
# bayeux goes through a whole session, http sends GET --check-path.
# Value: connect|bayeux|http. Can be reloaded.
#check: connect

# Path to request with --check http. A status from 200 to 399 is healthy.
# Value: PATH. Can be reloaded.
#check-path: "/"

# Pause between health checks of a healthy comet.
# Value: DURATION. Can be reloaded.
#check-interval: 1s

# Pause between health checks of a comet that is down or failed its last check.
# Value: DURATION. Can be reloaded.
#recheck-interval: 250ms

# Timeout for a health check.
# Value: DURATION. Can be reloaded.
#check-timeout: 2s

# How many checks in a row must fail before a comet is down.
# Value: CHECKS. Can be reloaded.
#fall: 2

# How many checks in a row must succeed before a comet is healthy again.
# Value: CHECKS. Can be reloaded.
#rise: 1

# Suspect a comet, and check it at once, when this many clients have seen it
# fail within --passive-window. 0 disables it.
# Value: CLIENTS. Can be reloaded.
#passive-failures: 5

# Time window of --passive-failures.
# Value: DURATION. Can be reloaded.
#passive-window: 10s

# At most this percentage of comets (rounded up, at least one) is taken out of
# service because of failed checks or requests. Comets that refuse connections
# are always taken out.
# Value: PERCENT. Can be reloaded.
#max-ejected: 50

# ---- Limits ----

# How many handshakes and WebSocket upgrades to admit per second for each comet
# that accepts new sessions. The rest wait for their turn.
# Value: PER SECOND. Can be reloaded.
#handshake-rate: 500

# Burst size for --handshake-rate, as a duration: 1s admits one second's worth
# of handshakes at once after a pause.
# Value: DURATION. Can be reloaded.
#handshake-burst: 250ms

# How long a handshake or upgrade waits for its turn before it is refused. A
# random time between --retry-min and --retry-max is added. The total is at most
# 8 s, or 4 s for an upgrade.
# Value: DURATION. Can be reloaded.
#handshake-wait: 2s

# How many handshakes and upgrades to admit per second from one client network,
# whose size is --ip-prefix4 or --ip-prefix6. Many clients may share an address.
# 0 means no limit.
# Value: PER SECOND. Can be reloaded.
#handshake-rate-prefix: 0

# How many requests to admit per second from one address. Many clients may share
# an address. 0 means no limit.
# Value: PER SECOND. Can be reloaded.
#requests-per-ip: 0

# Maximum number of client connections. Idle ones are closed to make room. 0
# derives the limit from the number of files that the process may open.
# Value: CONNECTIONS. Can be reloaded.
#max-conns: 0

# Maximum number of connections from one address, except --trusted-proxies. 0
# means no limit.
# Value: CONNECTIONS. Can be reloaded.
#max-conns-per-ip: 0

# Maximum number of connections in use to one comet: requests, held polls and
# WebSockets. 0 means no limit.
# Value: CONNECTIONS. Can be reloaded.
#comet-max-conns: 0

# Maximum number of requests with a /meta/connect in progress at one comet. 0
# means no limit.
# Value: POLLS. Can be reloaded.
#comet-max-held: 0

# Maximum number of requests other than held polls that are waiting for an
# answer from one comet. 0 means no limit.
# Value: REQUESTS. Can be reloaded.
#comet-max-waiting: 0

# Maximum number of requests in the queue of a comet that has reached one of
# these limits.
# Value: REQUESTS. Can be reloaded.
#comet-max-queue: 1024

# Addresses of this machine from which to connect to comets. Each has ports for
# about 25,000 clients per comet. Linux only. Empty: the system chooses one.
# Value: a list of IP. Can be reloaded.
#comet-sources: []

# How long a request may wait in this queue before it is refused.
# Value: DURATION. Can be reloaded.
#queue-time: 5s

# Maximum size of a request body under --path. Other paths have no limit.
# Value: BYTES. Can be reloaded.
#max-body: 1MiB

# ---- Timeouts ----

# How long it may take to receive the header of a request and, under --path, its
# body.
# Value: DURATION. Needs a restart.
#read-timeout: 10s

# Close the connection of a client that has stopped reading for this long.
# Value: DURATION. Needs a restart.
#write-timeout: 30s

# Close a client connection that has been idle between requests for this long.
# Value: DURATION. Needs a restart.
#idle-timeout: 1m30s

# Timeout for connecting to a comet.
# Value: DURATION. Can be reloaded.
#dial-timeout: 1s

# How long to keep retrying when connecting to a comet times out. After that,
# the comet counts as unreachable.
# Value: DURATION. Can be reloaded.
#redial: 1s

# How long a comet may hold a /meta/connect.
# Value: DURATION. Can be reloaded.
#connect-timeout: 2m0s

# How long a comet may stay silent while it answers a request other than a
# /meta/connect.
# Value: DURATION. Can be reloaded.
#upstream-timeout: 30s

# How long a request waits when no comet can take it. Handshakes and polls wait
# longer, by a random time between --retry-min and --retry-max, but at most 8 s
# in all.
# Value: DURATION. Can be reloaded.
#hold: 2s

# Minimum extra time that a handshake or a poll waits before it is refused.
# Value: DURATION. Can be reloaded.
#retry-min: 2s

# Maximum extra time that a handshake or a poll waits before it is refused. Each
# waits for a random time between --retry-min and this.
# Value: DURATION. Can be reloaded.
#retry-max: 5s

# How many idle connections to keep open to each comet.
# Value: CONNECTIONS. Can be reloaded.
#max-idle: 256

# Close idle connections to comets after this time. Keep it below the comets'
# own idle timeout.
# Value: DURATION. Can be reloaded.
#max-idle-time: 4s

# ---- Drains and restarts ----

# Time in which the clients of a draining comet are moved to others. Keep it
# above the time for which comets hold a poll (their timeout setting).
# Value: DURATION. Can be reloaded.
#drain-time: 1m0s

# How many clients per second to move off a draining comet; fewer while their
# new sessions are slow to begin, more if --drain-time requires it. 0 uses the
# value of --handshake-rate.
# Value: PER SECOND. Can be reloaded.
#drain-rate: 0

# Rebalance once the load has been uneven for this long, with no comet draining,
# coming or going. 0 never does: a client that moves misses messages on channels
# that are not durable.
# Value: DURATION. Can be reloaded.
#rebalance-after: 0s

# How long to go on serving after SIGTERM while /readyz answers 503, so that
# whatever is in front can stop sending clients. --stop-time begins after it.
# Value: DURATION. Needs a restart.
#stop-delay: 0s

# How long requests in progress may take to finish when the balancer stops.
# WebSockets are closed one by one over this time.
# Value: DURATION. Can be reloaded.
#stop-time: 5s

# Unix socket for restarts without refused connections: a new balancer takes
# over the listening sockets of the running one, which then stops. Empty
# disables it.
# Value: FILE. Needs a restart.
#handover-socket: ""

# ---- TLS ----

# PEM file with the CAs that sign client certificates. Empty: clients are not
# asked for a certificate.
# Value: FILE. Needs a restart.
#tls-client-ca: ""

# With --tls-client-ca, whether clients may (request) or must (require) present
# a certificate.
# Value: request|require. Needs a restart.
#tls-client-cert: require

# Minimum TLS version for clients.
# Value: 1.2|1.3. Needs a restart.
#tls-min-version: "1.2"

# File with the keys of TLS session tickets, so that clients resume their
# sessions after a restart and at other balancers that share the file. If the
# file does not exist, the balancer creates it and adds a new key every day.
# Empty: the keys are lost at a restart, unless it is a handover.
# Value: FILE. Needs a restart.
#tls-ticket-keys: ""

# Timeout for a client's TLS handshake.
# Value: DURATION. Can be reloaded.
#tls-handshake-timeout: 5s

# Redirect plain HTTP requests to https on this port, with status 308. This is
# the port that clients see, usually 443. 0 disables it.
# Value: PORT. Can be reloaded.
#redirect-https: 0

# How long browsers should use https only, sent as Strict-Transport-Security. 0
# disables it.
# Value: DURATION. Can be reloaded.
#hsts: 0s

# PEM file with the CAs that sign the certificates of comets with an https URL.
# Empty uses the system's.
# Value: FILE. Needs a restart.
#comet-ca: ""

# PEM file with the client certificate for comets that ask for one.
# Value: FILE. Needs a restart.
#comet-cert: ""

# PEM file with its private key.
# Value: FILE. Needs a restart.
#comet-key: ""

# Host name to expect in the certificates of comets. Empty: the host in the
# comet's URL.
# Value: NAME. Needs a restart.
#comet-server-name: ""

# Do not verify comets' certificates. For testing only.
# Value: true or false. Needs a restart.
#comet-insecure: false

# ---- Headers and the PROXY protocol ----

# Headers that tell comets about the client, any of x-forwarded-for,
# x-forwarded-proto, x-forwarded-host, x-forwarded-port, forwarded. Incoming
# headers of this kind are removed unless the sender is in --trusted-proxies.
# Value: a list of HEADER. Can be reloaded.
#forward-headers: [x-forwarded-for, x-forwarded-proto, x-forwarded-host]

# What to do with request headers whose names contain an underscore or another
# unusual character. CGI, WSGI, Rack and PHP cannot tell X_Forwarded_For from
# X-Forwarded-For. safe removes those that look like a header that the balancer
# sets or removes, drop removes all of them, and pass keeps them.
# Value: safe|drop|pass. Can be reloaded.
#headers-with-underscores: safe

# Header with the ID of a request. An ID from a trusted proxy is kept; otherwise
# the balancer generates one. Empty disables request IDs.
# Value: HEADER. Can be reloaded.
#request-id-header: X-Request-Id

# Whether to add a traceparent header (W3C Trace Context) to requests without
# one. on leaves sampling to the servers; sampled asks them to record the trace.
# Value: off|on|sampled. Can be reloaded.
#trace: off

# Whether client connections begin with a PROXY protocol header (version 1 or
# 2), before TLS. Only --trusted-proxies may send one.
# Value: off|optional|required. Needs a restart.
#proxy-protocol: off

# Version of the PROXY protocol header to send to comets. Each client connection
# then needs its own connection to a comet.
# Value: off|v1|v2. Needs a restart.
#comet-proxy-protocol: off

# ---- Origins ----

# Request headers that pages of other origins may send in addition to those of
# Bayeux clients, such as traceparent,baggage; * allows any. Use the same list
# for balancers and comets.
# Value: a list of HEADER. Can be reloaded.
#cors-headers: ["*"]

# ---- Access log ----

# Log every finished request to this file, or to stdout or stderr. Empty
# disables the access log.
# Value: FILE. Needs a restart.
#access-log: ""

# Format of the access log: json, or combined as in Apache and nginx.
# Value: json|combined. Needs a restart.
#access-log-format: json
