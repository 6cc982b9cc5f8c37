# Settings of balancer serve. Flags and environment variables override this file.
# DURATION is like 30d, 1m30s or 500ms. A bare number means milliseconds.
# SECONDS is a number of seconds, or a duration like 30d.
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

# Servers to use besides the comets found by gossip. Any Bayeux server can be
# listed, not only Halley's comets. Write http://host:port or https://host:port
# for one server, dns://name:port for every address of a name, or
# srv://_service._tcp.name for SRV records (dns+https and srv+https use TLS).
# Options follow after a space: name=NAME for display, weight=N, backup, ipv4,
# ipv6. Balancers with the same list route clients in the same way.
# Value: a list of URL. Can be reloaded.
comets: ["http://127.0.0.1:8081"]

# Address for gossip, the protocol by which balancers and comets find each
# other. It uses TCP and UDP. Empty disables gossip.
# Value: ADDR. Needs a restart.
#gossip: ""

# Gossip addresses of other nodes. It is enough if one of them is running. Names
# are resolved again on each attempt.
# Value: a list of ADDR. Needs a restart.
#join: []

# Address of the admin listener, with the admin dashboard, /healthz, /readyz,
# /metrics, /comets, /log-level and /debug/pprof/. Empty disables it.
# Value: ADDR. Needs a restart.
#admin: ""

# Use TLS on --tls-listen, or on --listen if --tls-listen is empty, with the
# certificates in these PEM files, each with the leaf certificate first. With
# several files, a client gets the certificate for the host name that it asks
# for, or else the first certificate. The files are reloaded when they change.
# Value: a list of FILE. Needs a restart.
#tls-cert: []

# PEM files with the private keys, in the same order as --tls-cert.
# Value: a list of FILE. Needs a restart.
#tls-key: []

# Web origins to allow, such as https://a.example or https://*.a.example. The
# value * allows any origin, file:// allows apps that load their pages from
# files, and null allows all pages without an origin. If empty, only pages from
# the same host are allowed. Halley's comets refuse other origins. The balancer
# uses the list for the CORS headers of its own responses, and to refuse JSONP
# from other origins. Use the same list for balancers and comets.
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

# Bearer token that can read /metrics and nothing else. HALLEY_ADMIN_TOKEN must
# also be set.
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

# Name of this balancer in the cluster. Defaults to the host name.
# Value: NAME. Needs a restart.
#name: node-1

# URL path of the Bayeux endpoint. Requests for paths below it also count as
# Bayeux requests. Of several endpoints, the first decides whether a server is
# healthy.
# Value: a list of PATH. Needs a restart.
#path: ["/cometd"]

# Write the bound addresses to this file, one SETTING=ADDR per line, such as
# listen=127.0.0.1:8080.
# Value: FILE. Needs a restart.
#port-file: ""

# Lowest level to log. The log goes to standard error.
# Value: debug|info|warn|error. Can be reloaded.
#log-level: info

# Format of the log. auto writes text to a terminal and json otherwise.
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

# With --demo-page, print a line with this address of the page when the cluster
# is ready.
# Value: URL. Needs a restart.
#demo-url: ""

# ---- Discovery ----

# Gossip address that other nodes should use. Defaults to --gossip. If that
# listens on all interfaces, this node's own address is used as the host.
# Value: ADDR. Needs a restart.
#gossip-advertise: ""

# File that lists more servers in the format of --comets, one per line or as a
# YAML sequence. The balancer checks it for changes every second.
# Value: FILE. Needs a restart.
#comets-file: ""

# Time between DNS lookups of a dns:// or srv:// entry.
# Value: DURATION. Can be reloaded.
#dns-interval: 5s

# DNS server to query for dns:// and srv:// entries, HOST:PORT. If empty, the
# system's resolver is used.
# Value: ADDR. Needs a restart.
#dns-server: ""

# ---- Routing ----

# What the balancer uses to keep a client on its server: any of client-id (the
# Bayeux clientId), cookie and ip (the client IP).
# Value: a list of KEY. Can be reloaded.
#keys: [client-id, cookie, ip]

# How to choose the server for a new session or a new browser, unless a login
# already ties the user to a server. With auto, new browsers are routed by
# client IP, and those of a very busy address overflow to other servers.
# Handshakes over HTTP are sent to the less loaded of two random servers, but
# Faye's handshakes are routed by client IP. WebSockets without a cookie are
# sent to a less loaded server only if all servers use gossip or
# --learn-sessions is set. The value load works like auto, but also picks a less
# loaded server for new browsers, for Faye, and for handshakes that have only
# the application's cookies. With ip, everything is routed by client IP.
# Value: auto|load|ip. Can be reloaded.
#place: auto

# How many leading bits of an IPv4 address identify a client for routing and for
# --handshake-rate-prefix.
# Value: BITS. Can be reloaded.
#ip-prefix4: 32

# How many leading bits of an IPv6 address identify a client for routing and for
# the limits per address.
# Value: BITS. Can be reloaded.
#ip-prefix6: 64

# How long it takes until a server that has just become healthy gets its full
# share of new sessions. 0 disables slow start.
# Value: DURATION. Can be reloaded.
#slow-start: 10s

# Name of the cookie that your previous proxy used to keep users on their
# servers. Set it so that those users stay logged in. For example, the values
# java-1 and abc.java-1 (a JSESSIONID with a route) both select the server with
# name=java-1 in --comets.
# Value: NAME. Can be reloaded.
#route-cookie: ""

# Declare that the listed servers share their sessions, as Faye servers do with
# Redis. When a server fails or is drained, its clients continue their sessions
# on another server.
# Value: true or false. Can be reloaded.
#shared-sessions: false

# How many clientIds of other Bayeux servers to remember, so that clients
# without cookies stay on their server. 0 remembers none.
# Value: SESSIONS. Can be reloaded.
#learn-sessions: 0

# Forget a clientId remembered by --learn-sessions when its session has been
# idle for this long. A request over HTTP or a /meta/connect on a WebSocket
# counts as activity.
# Value: DURATION. Can be reloaded.
#learn-time: 5m0s

# ---- The browser cookie ----

# Name of the browser cookie, which identifies a browser and keeps it on its
# server.
# Value: NAME. Can be reloaded.
#browser-cookie-name: BAYEUX_BROWSER

# Domain of the cookie. If empty, the cookie is sent only to the host that set
# it.
# Value: DOMAIN. Can be reloaded.
#browser-cookie-domain: ""

# Path of the cookie. Browsers send it with requests below this path.
# Value: PATH. Can be reloaded.
#browser-cookie-path: "/"

# How long browsers keep the cookie. With a negative value, they keep it until
# they are closed.
# Value: SECONDS. Can be reloaded.
#browser-cookie-max-age: -1

# Send the cookie over TLS only (Secure).
# Value: true or false. Can be reloaded.
#browser-cookie-secure: false

# Hide the cookie from scripts (HttpOnly).
# Value: true or false. Can be reloaded.
#browser-cookie-http-only: true

# SameSite attribute of the cookie. By default it is omitted, but a page on
# another site gets the cookie over HTTPS as None, Secure and Partitioned.
# Value: Lax|Strict|None. Can be reloaded.
#browser-cookie-same-site: ""

# Keep a separate cookie for each site that embeds the page (Partitioned).
# Value: true or false. Can be reloaded.
#browser-cookie-partitioned: false

# ---- Health checks ----

# Type of health check. connect sends one small Bayeux message that creates no
# session, bayeux opens and closes a whole session, and http sends a GET request
# to --check-path.
# Value: connect|bayeux|http. Can be reloaded.
#check: connect

# Path to request with --check http. A status from 200 to 399 is healthy.
# Value: PATH. Can be reloaded.
#check-path: "/"

# Time between health checks of a healthy server.
# Value: DURATION. Can be reloaded.
#check-interval: 1s

# Time between health checks of a server that is down or failed its last check.
# Value: DURATION. Can be reloaded.
#recheck-interval: 250ms

# Timeout for a health check.
# Value: DURATION. Can be reloaded.
#check-timeout: 2s

# How many health checks in a row must fail before a server is marked down,
# provided that another server can do its work. A server that still responds
# must also have failed for 5 s, or for 3 s if its users get errors too.
# Value: CHECKS. Can be reloaded.
#fall: 2

# How many health checks in a row must succeed before a server is marked healthy
# again.
# Value: CHECKS. Can be reloaded.
#rise: 1

# When requests of this many clients fail at a server within --passive-window,
# the server is marked suspect and checked immediately. When handshakes of this
# many clients in a row fail at a server, it gets no new sessions, unless --keys
# is ip. 0 disables both rules.
# Value: CLIENTS. Can be reloaded.
#passive-failures: 5

# Time window of --passive-failures.
# Value: DURATION. Can be reloaded.
#passive-window: 10s

# Maximum percentage of servers (rounded up, at least one) that may be taken out
# of service because of failed checks or requests. Servers that refuse
# connections, or have failed all checks and users for 20 s, are taken out even
# beyond this limit.
# Value: PERCENT. Can be reloaded.
#max-ejected: 50

# ---- Limits ----

# How many handshakes and WebSocket upgrades to admit per second for each server
# that accepts new sessions. The rest wait for their turn. With 0, the limit is
# 500 handshakes on any transport, but the clients of a server that has died
# return as fast as the other servers can take them, and a busy server gets
# fewer.
# Value: PER SECOND. Can be reloaded.
#handshake-rate: 0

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
# whose size is --ip-prefix4 or --ip-prefix6. Allow for many clients behind one
# IP address. 0 means no limit.
# Value: PER SECOND. Can be reloaded.
#handshake-rate-prefix: 0

# How many requests to admit per second from one client IP. Allow for many
# clients behind one IP address. 0 means no limit.
# Value: PER SECOND. Can be reloaded.
#requests-per-ip: 0

# Maximum number of client connections. Idle ones are closed to make room. 0
# derives the limit from the number of files that the process may open.
# Value: CONNECTIONS. Can be reloaded.
#max-conns: 0

# Maximum number of connections from one client IP. Addresses in
# --trusted-proxies are exempt. 0 means no limit.
# Value: CONNECTIONS. Can be reloaded.
#max-conns-per-ip: 0

# Maximum number of connections in use to one server, counting requests, held
# polls and WebSockets. 0 means no limit.
# Value: CONNECTIONS. Can be reloaded.
#comet-max-conns: 0

# Maximum number of requests with a /meta/connect in progress at one server. 0
# means no limit.
# Value: POLLS. Can be reloaded.
#comet-max-held: 0

# Maximum number of requests other than held polls that are waiting for a
# response from one server. 0 means no limit.
# Value: REQUESTS. Can be reloaded.
#comet-max-waiting: 0

# Maximum number of requests queued for a server that has reached
# --comet-max-conns, --comet-max-held or --comet-max-waiting. The same number of
# application requests may wait for a paused server.
# Value: REQUESTS. Can be reloaded.
#comet-max-queue: 1024

# Local IP addresses from which to connect to servers. Each address has enough
# ports for about 25,000 clients per server. This works only on Linux. If empty,
# the system chooses the address.
# Value: a list of IP. Can be reloaded.
#comet-sources: []

# How long a request may wait in a server's queue (see --comet-max-queue) before
# it is refused.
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

# Timeout for connecting to a server.
# Value: DURATION. Can be reloaded.
#dial-timeout: 1s

# How long to keep retrying when connecting to a server times out. After this
# time the server is marked suspect, and its health checks decide whether it is
# down.
# Value: DURATION. Can be reloaded.
#redial: 1s

# How long a server may hold a poll (a /meta/connect request), or pause in a
# streamed response.
# Value: DURATION. Can be reloaded.
#connect-timeout: 5m0s

# How long a server may send nothing while it responds to a request other than a
# /meta/connect.
# Value: DURATION. Can be reloaded.
#upstream-timeout: 30s

# How long a request waits when no server can take it. Handshakes and polls wait
# longer, by a random time between --retry-min and --retry-max, but at most 8 s
# in total.
# Value: DURATION. Can be reloaded.
#hold: 2s

# Minimum extra time that a handshake or a poll waits before it is refused.
# Value: DURATION. Can be reloaded.
#retry-min: 2s

# Maximum extra time that a handshake or a poll waits before it is refused. Each
# waits for a random time between --retry-min and --retry-max.
# Value: DURATION. Can be reloaded.
#retry-max: 5s

# How many idle connections to keep open to each server.
# Value: CONNECTIONS. Can be reloaded.
#max-idle: 256

# Close idle connections to servers after this time. Set it lower than the
# servers' own idle timeout.
# Value: DURATION. Can be reloaded.
#max-idle-time: 4s

# ---- Drains and restarts ----

# How long a drain may take to move a server's clients to other servers. Set it
# higher than the time for which servers hold a poll (their timeout setting).
# drain --wait also waits this long for downloads.
# Value: DURATION. Can be reloaded.
#drain-time: 1m0s

# The most clients per second that a drain or a rebalancing moves off a server.
# The balancer moves fewer while their new sessions are slow to start, and more
# if --drain-time requires it. 0 means 500, or the value of --handshake-rate if
# you have set that.
# Value: PER SECOND. Can be reloaded.
#drain-rate: 0

# Rebalance automatically once the load has been uneven for this long, while no
# server is draining, joining or leaving. A client that has to handshake misses
# messages on channels that are not durable. 0 disables automatic rebalancing.
# Value: DURATION. Can be reloaded.
#rebalance-after: 0s

# How long to keep serving after SIGTERM while /readyz responds with 503, so
# that a proxy in front has time to stop sending clients. --stop-time starts
# after this delay.
# Value: DURATION. Needs a restart.
#stop-delay: 0s

# How long requests in progress may take to finish when the balancer stops.
# WebSockets are closed one by one over this time.
# Value: DURATION. Can be reloaded.
#stop-time: 5s

# Path of a Unix socket for restarts that refuse no connections. A new balancer
# with the same path takes over the listening sockets of the running balancer,
# which then stops. Empty disables handovers.
# Value: FILE. Needs a restart.
#handover-socket: ""

# ---- TLS ----

# PEM file with the certificate authorities (CAs) that sign client certificates.
# If empty, clients are not asked for a certificate.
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
# file does not exist, the balancer creates it and adds a new key every day. If
# empty, the keys survive a handover but no other restart.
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

# PEM file with the certificate authorities (CAs) that sign the certificates of
# servers with an https URL. If empty, the system's CAs are used.
# Value: FILE. Needs a restart.
#comet-ca: ""

# PEM file with the client certificate that the balancer presents to servers
# that ask for one.
# Value: FILE. Needs a restart.
#comet-cert: ""

# PEM file with the private key of --comet-cert.
# Value: FILE. Needs a restart.
#comet-key: ""

# Host name to expect in the servers' certificates. With or without TLS, it is
# also the Host header of health checks. If empty, the host in each server's URL
# is used.
# Value: NAME. Needs a restart.
#comet-server-name: ""

# Do not verify the servers' certificates. Use this only for testing.
# Value: true or false. Needs a restart.
#comet-insecure: false

# ---- Headers and the PROXY protocol ----

# Headers that tell servers about the client, any of x-forwarded-for,
# x-forwarded-proto, x-forwarded-host, x-forwarded-port, x-real-ip, forwarded.
# Incoming headers of this kind are removed unless the sender is in
# --trusted-proxies.
# Value: a list of HEADER. Can be reloaded.
#forward-headers: [x-forwarded-for, x-forwarded-proto, x-forwarded-host]

# What to do with request headers whose names contain an underscore or another
# unusual character. CGI, WSGI, Rack and PHP cannot tell X_Forwarded_For from
# X-Forwarded-For. safe removes those that look like a header that the balancer
# sets or removes, drop removes all of them, and pass keeps them.
# Value: safe|drop|pass. Can be reloaded.
#headers-with-underscores: safe

# Name of the header that carries the request ID. An ID from a trusted proxy is
# passed on; otherwise the balancer generates one. Empty disables request IDs.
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

# Version of the PROXY protocol header to send to servers. Each client
# connection then needs its own connection to a server.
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
