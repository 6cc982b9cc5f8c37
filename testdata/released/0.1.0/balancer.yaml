# Settings of balancer serve. Flags and the environment go before this file.
# DURATION is 1m30s, 500ms, or a bare number of milliseconds.
# BYTES is a number, alone or with KiB, MiB or GiB.
# Lists are [A, B], or a line with a dash for each.

# Where clients connect, HOST:PORT; without a host it is this node's one private
# address; port 0 is any that is free.
# Value: ADDR. Needs a restart.
listen: "127.0.0.1:8080"

# Where clients connect over TLS, HOST:PORT, beside --listen or instead of it
# (--listen ""). Empty: nowhere.
# Value: ADDR. Needs a restart.
#tls-listen: ""

# This balancer's name in the gossip. The default is the host name.
# Value: NAME. Needs a restart.
#name: node-1

# Where the gossip listens, on TCP and UDP. Empty: no gossip.
# Value: ADDR. Needs a restart.
#gossip: ""

# This node's gossip address as others see it. The default is that of --gossip,
# with this node's private address where that is every interface.
# Value: ADDR. Needs a restart.
#gossip-advertise: ""

# Gossip addresses of other nodes. One live one is enough; names are resolved
# anew at each try.
# Value: a list of ADDR. Needs a restart.
#join: []

# Where /healthz, /readyz, /metrics, /comets, /log-level and /debug/pprof/ are
# served. Empty: nowhere.
# Value: ADDR. Needs a restart.
#admin: ""

# A file to write the addresses to that were got, in lines SETTING=ADDR:
# listen=127.0.0.1:8080 and so on, for each setting that is an address to listen
# on.
# Value: FILE. Needs a restart.
#port-file: ""

# The least severe lines that are logged, to the standard error.
# Value: debug|info|warn|error. Taken over by a reload.
#log-level: info

# Keys of the gossip, base64 of 16, 24 or 32 bytes; the first encrypts, all
# decrypt.
# Needs a restart.
# A secret: set HALLEY_CLUSTER_KEY or HALLEY_CLUSTER_KEY_FILE.

# The bearer token that the admin asks for.
# Needs a restart.
# A secret: set HALLEY_ADMIN_TOKEN or HALLEY_ADMIN_TOKEN_FILE.

# Comets that do not gossip: http(s)://host:port, dns://name:port for each
# address of a name, srv://_service._tcp.name for SRV records (dns+https,
# srv+https for TLS); after it, with blanks between, weight=N, backup, ipv4 or
# ipv6. Balancers with the same list agree on everything.
# Value: a list of URL. Taken over by a reload.
comets: ["http://127.0.0.1:8081"]

# A file that lists comets likewise, one in a line or as a YAML sequence. It is
# looked at every second.
# Value: FILE. Needs a restart.
#comets-file: ""

# The pause between two lookups of a name.
# Value: DURATION. Taken over by a reload.
#dns-interval: 5s

# The name server to ask, as host:port. Empty: whom the system asks.
# Value: ADDR. Needs a restart.
#dns-server: ""

# The prefix under which Bayeux is spoken. Everything outside it is passed on as
# it is.
# Value: PATH. Needs a restart.
#path: "/cometd"

# Where new sessions go: a handshake over HTTP to the less loaded of two comets,
# others by address (auto, load; load also for clients that name eventsource),
# or all by address (ip). A WebSocket without a cookie always goes by address.
# Value: auto|load|ip. Taken over by a reload.
#place: auto

# The keys of stickiness in use, of client-id, cookie, ip.
# Value: a list of KEY. Taken over by a reload.
#keys: [client-id, cookie, ip]

# Networks whose X-Forwarded headers, Forwarded and PROXY headers are believed.
# Value: a list of CIDR. Taken over by a reload.
#trusted-proxies: []

# Web origins that may read the balancer's own answers, as https://a.example or
# https://*.a.example; * is any. Empty: those of the same host. Give the comets
# the same list.
# Value: a list of ORIGIN. Taken over by a reload.
#origins: []

# How long the clients of a comet that drains have to be moved to others. Keep
# it above the comets' timeout.
# Value: DURATION. Taken over by a reload.
#drain-time: 1m0s

# How many clients of a comet that drains are moved a second, more if drain-time
# wants it; 0 is --handshake-rate.
# Value: PER SECOND. Taken over by a reload.
#drain-rate: 0

# Where a line for each finished request goes: a file, stdout or stderr. Empty:
# nowhere.
# Value: FILE. Needs a restart.
#access-log: ""

# How its lines look: json, or combined, that of Apache and nginx.
# Value: json|combined. Needs a restart.
#access-log-format: json

# How long requests under way have to end when the balancer stops. WebSockets
# are closed spread over it.
# Value: DURATION. Taken over by a reload.
#stop-time: 5s

# A Unix socket. A balancer that is started takes the listening sockets over
# from the one that runs there, which then lets its clients go: so a restart
# refuses no connection. Empty: none.
# Value: FILE. Needs a restart.
#handover-socket: ""

# How many leading bits of an IPv4 address a client is routed by.
# Value: BITS. Taken over by a reload.
#ip-prefix4: 32

# How many leading bits of an IPv6 address a client is routed by.
# Value: BITS. Taken over by a reload.
#ip-prefix6: 64

# How long a comet that has just become healthy gets only a part of the new
# sessions, which grows from none to all; 0 is off.
# Value: DURATION. Taken over by a reload.
#slow-start: 10s

# Of how many sessions of comets that are not Halley's the comet is remembered
# by clientId, for clients without cookies; 0 is none.
# Value: SESSIONS. Taken over by a reload.
#learn-sessions: 0

# How long a session is remembered that sends nothing over HTTP.
# Value: DURATION. Taken over by a reload.
#learn-time: 5m0s

# Whether connections begin with a header of the PROXY protocol (version 1 or
# 2), before TLS. It is taken from --trusted-proxies alone.
# Value: off|optional|required. Needs a restart.
#proxy-protocol: off

# Whether connections to comets begin with such a header. Each then serves one
# connection of a client, so there are more of them.
# Value: off|v1|v2. Needs a restart.
#comet-proxy-protocol: off

# The headers by which comets are told of the client, of x-forwarded-for,
# x-forwarded-proto, x-forwarded-host, x-forwarded-port, forwarded. From
# everybody but --trusted-proxies they are dropped.
# Value: a list of HEADER. Taken over by a reload.
#forward-headers: [x-forwarded-for, x-forwarded-proto, x-forwarded-host]

# The header with the id of a request: that of one of --trusted-proxies, or a
# new one. Empty: there are no ids.
# Value: HEADER. Taken over by a reload.
#request-id-header: X-Request-Id

# Whether a request without a traceparent gets one (W3C Trace Context), also one
# that is to be recorded.
# Value: off|on|sampled. Taken over by a reload.
#trace: off

# PEM files with the certificates of --tls-listen, the leaf first in each. The
# name that a client asks for chooses, the first is for all others. They are
# read again when they change.
# Value: a list of FILE. Needs a restart.
#tls-cert: []

# PEM files with their keys, in the same order.
# Value: a list of FILE. Needs a restart.
#tls-key: []

# A PEM file with the authorities that sign the certificates of clients. Empty:
# none is asked for.
# Value: FILE. Needs a restart.
#tls-client-ca: ""

# Whether a client needs a certificate, where there is --tls-client-ca.
# Value: request|require. Needs a restart.
#tls-client-cert: require

# The least version of TLS that is spoken with clients.
# Value: 1.2|1.3. Needs a restart.
#tls-min-version: "1.2"

# How long the TLS handshake of a client may take.
# Value: DURATION. Taken over by a reload.
#tls-handshake-timeout: 5s

# Send requests that come by plain HTTP to https with status 308, at this port
# as clients see it (443, as a rule). 0: serve them.
# Value: PORT. Taken over by a reload.
#redirect-https: 0

# For how long browsers are told to come by https only. 0: they are not told.
# Value: DURATION. Taken over by a reload.
#hsts: 0s

# A PEM file with the authorities that sign the certificates of comets whose URL
# is https. Empty: those of the system.
# Value: FILE. Needs a restart.
#comet-ca: ""

# A PEM file with the certificate that comets are shown when they ask for one.
# Value: FILE. Needs a restart.
#comet-cert: ""

# A PEM file with its key.
# Value: FILE. Needs a restart.
#comet-key: ""

# The name for which the certificates of comets must be. Empty: the host of the
# comet's URL.
# Value: NAME. Needs a restart.
#comet-server-name: ""

# Take every certificate of a comet for good. For trials only.
# Value: true or false. Needs a restart.
#comet-insecure: false

# What a check asks: something small that leaves no trace (connect), a whole
# session as a client has one (bayeux), or check-path by GET (http).
# Value: connect|bayeux|http. Taken over by a reload.
#check: connect

# What a check asks for when check is http. A status from 200 to 399 is well.
# Value: PATH. Taken over by a reload.
#check-path: "/"

# The pause between two checks of a comet that is well.
# Value: DURATION. Taken over by a reload.
#check-interval: 1s

# The pause between two checks of a comet that is down, or whose last check
# failed.
# Value: DURATION. Taken over by a reload.
#recheck-interval: 250ms

# How long one check may take.
# Value: DURATION. Taken over by a reload.
#check-timeout: 2s

# How many checks in a row fail before a comet is down.
# Value: CHECKS. Taken over by a reload.
#fall: 2

# How many checks in a row succeed before it is healthy again.
# Value: CHECKS. Taken over by a reload.
#rise: 1

# How many clients meet with a failure of a comet within passive-window before
# it comes under suspicion and is checked at once. 0 is off.
# Value: CLIENTS. Taken over by a reload.
#passive-failures: 5

# The time within which they count.
# Value: DURATION. Taken over by a reload.
#passive-window: 10s

# How much of the fleet, at least one comet, may be left out at a time for
# evidence that proves nothing. A refused connection is proof.
# Value: PERCENT. Taken over by a reload.
#max-ejected: 50

# How many handshakes over HTTP and WebSocket upgrades each comet that takes new
# sessions gets. What comes faster waits, or is told to come back in time.
# Value: PER SECOND. Taken over by a reload.
#handshake-rate: 500

# How much of that is saved up while nothing comes, in time: 1s lets a second's
# worth through at once.
# Value: DURATION. Taken over by a reload.
#handshake-burst: 250ms

# How long a handshake or an upgrade waits for its turn. One that would wait
# longer is told at once when to come back.
# Value: DURATION. Taken over by a reload.
#handshake-wait: 2s

# How many of them one network of clients may begin, of --ip-prefix4 or
# --ip-prefix6 bits. Many clients can be behind one address. 0 is no limit.
# Value: PER SECOND. Taken over by a reload.
#handshake-rate-prefix: 0

# How many requests one address may send. Many clients can be behind one
# address. 0 is no limit.
# Value: PER SECOND. Taken over by a reload.
#requests-per-ip: 0

# How many connections all clients may have. Those that rest make room. 0: as
# many as leave a file descriptor for a connection to a comet for each.
# Value: CONNECTIONS. Taken over by a reload.
#max-conns: 0

# How many connections one address may have, --trusted-proxies apart. 0 is no
# limit.
# Value: CONNECTIONS. Taken over by a reload.
#max-conns-per-ip: 0

# The largest body under --path. Other paths have no limit.
# Value: BYTES. Taken over by a reload.
#max-body: 1MiB

# How long the head of a request, and under --path its body, may take to come
# in.
# Value: DURATION. Needs a restart.
#read-timeout: 10s

# How long a client may take nothing of its answer.
# Value: DURATION. Needs a restart.
#write-timeout: 30s

# How long a client's connection may stay without a request.
# Value: DURATION. Needs a restart.
#idle-timeout: 1m30s

# How long one dial to a comet may take.
# Value: DURATION. Taken over by a reload.
#dial-timeout: 1s

# How long a comet whose connections hang is dialled again before it counts as
# unreachable.
# Value: DURATION. Taken over by a reload.
#redial: 1s

# How long a comet may hold a /meta/connect.
# Value: DURATION. Taken over by a reload.
#connect-timeout: 2m0s

# How long a comet may be silent on every other request.
# Value: DURATION. Taken over by a reload.
#upstream-timeout: 30s

# How long a request waits for a comet when none is healthy.
# Value: DURATION. Taken over by a reload.
#hold: 2s

# The shortest interval advised when no comet is healthy.
# Value: DURATION. Taken over by a reload.
#retry-min: 2s

# The longest interval advised when no comet is healthy.
# Value: DURATION. Taken over by a reload.
#retry-max: 5s

# How many idle connections are kept to one comet.
# Value: CONNECTIONS. Taken over by a reload.
#max-idle: 256

# How long an idle connection to a comet is kept. Keep it below the comets' own
# limit.
# Value: DURATION. Taken over by a reload.
#max-idle-time: 4s

# How many connections to one comet are in use at a time: requests, held polls
# and WebSockets. 0 is no limit.
# Value: CONNECTIONS. Taken over by a reload.
#comet-max-conns: 0

# How many requests with a /meta/connect one comet has at a time. 0 is no limit.
# Value: POLLS. Taken over by a reload.
#comet-max-held: 0

# How many other requests wait for an answer of one comet at a time. 0 is no
# limit.
# Value: REQUESTS. Taken over by a reload.
#comet-max-waiting: 0

# How many requests queue for a comet that is at one of these limits.
# Value: REQUESTS. Taken over by a reload.
#comet-max-queue: 1024

# How long they queue, before they are answered with the advice to come later.
# Value: DURATION. Taken over by a reload.
#queue-time: 5s

# The browser cookie that pins a client to a comet.
# Value: NAME. Taken over by a reload.
#browser-cookie-name: BAYEUX_BROWSER

# The domain of the browser cookie. Empty: the host that set it.
# Value: DOMAIN. Taken over by a reload.
#browser-cookie-domain: ""

# The path of the browser cookie: it is sent with requests under it.
# Value: PATH. Taken over by a reload.
#browser-cookie-path: "/"

# How long the browser keeps the cookie; negative: until it ends.
# Value: SECONDS. Taken over by a reload.
#browser-cookie-max-age: -1

# Let the browser send the cookie over TLS only.
# Value: true or false. Taken over by a reload.
#browser-cookie-secure: false

# Hide the cookie from scripts.
# Value: true or false. Taken over by a reload.
#browser-cookie-http-only: true

# The SameSite attribute of the cookie. Empty: none is sent.
# Value: Lax|Strict|None. Taken over by a reload.
#browser-cookie-same-site: ""

# Let the browser keep a cookie of its own for each site that embeds the page
# (Partitioned).
# Value: true or false. Taken over by a reload.
#browser-cookie-partitioned: false

# Read the settings again when the file of --config has changed, within 2 s.
# SIGHUP has them read in any case.
# Value: true or false. Needs a restart.
#watch-config: true
