package crowd

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/metafields"
	"github.com/halleycomet/halley/internal/net/testhook"
	"github.com/halleycomet/halley/internal/program/redact"
)

// Transport is how clients are connected.
type Transport string

// The transports, by their Bayeux names.
const (
	WebSocket   Transport = "websocket"
	LongPolling Transport = "long-polling"
)

// ErrURL means that the URL names no Bayeux server.
var ErrURL = errors.New("not a URL like http://host:port/cometd")

// Dialer opens the connections of clients to one server.
type Dialer struct {
	target        *url.URL
	tlsConfig     *tls.Config
	header        http.Header // of all requests
	head          string      // the start of a POST, up to the lines that differ between clients
	timeout       time.Duration
	spreadSources bool // clients have addresses of their own

	// Frozen is the number of the first client that reads nothing. It and all later clients get a small
	// receive buffer. 0 means that all clients read.
	Frozen int
}

// NewDialer returns a Dialer, after checking whether each client can have its own source address. A nil
// trust uses the system's CAs. A token, or the URL's user and password, is sent on every connection, and so are
// the headers. timeout limits each dial.
func NewDialer(ctx context.Context, target string, trust *tls.Config, token string, timeout time.Duration, headers ...http.Header) (*Dialer, error) {
	u, err := url.Parse(target)
	if err != nil || u.Hostname() == "" || !slices.Contains([]string{"http", "https", "ws", "wss"}, u.Scheme) {
		return nil, fmt.Errorf("%q is %w", redact.URL(target), ErrURL)
	}
	header := http.Header{}
	for _, h := range headers {
		maps.Copy(header, h)
	}
	header, err = Authorize(header, u.User, token)
	if err != nil {
		return nil, err
	}
	u.User = nil
	if u.Path == "" {
		u.Path = "/"
	}
	trust = trust.Clone()
	if trust == nil {
		trust = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	trust.ServerName = u.Hostname()
	return &Dialer{target: u, tlsConfig: trust, header: header, head: buildPostHead(u, header), timeout: timeout, spreadSources: canVarySourceAddrs(ctx, u)}, nil
}

func buildPostHead(target *url.URL, header http.Header) string {
	var head strings.Builder
	fmt.Fprintf(&head, "POST %s HTTP/1.1\r\nHost: %s\r\n", target.RequestURI(), cmp.Or(header.Get("Host"), target.Host))
	lines := http.Header{"Content-Type": {"application/json"}, "Accept": {"*/*"}}
	maps.Copy(lines, header)
	_ = lines.WriteSubset(&head, map[string]bool{"Host": true, "Cookie": true}) // a builder does not fail
	return head.String()
}

// headerOf returns a new header for a request of a client, without the cookies of its jar.
func (d *Dialer) headerOf(client int) http.Header {
	header := d.header.Clone()
	if origin := d.forwardedFor(client); origin != "" {
		header.Set("X-Forwarded-For", origin)
	}
	return header
}

// Open opens a link for a client; its cookies are kept in the jar, if there is one.
func (d *Dialer) Open(ctx context.Context, t Transport, client int, cookies *Jar) (Link, error) {
	if t == WebSocket {
		return d.openSocket(ctx, client, cookies)
	}
	return &pollLink{d: d, ctx: ctx, client: client, cookies: cookies}, nil
}

// redirectError is the error of an answer that redirects, or nil.
func (d *Dialer) redirectError(status int, location string) error {
	if status/100 != 3 || location == "" {
		return nil
	}
	to, err := d.target.Parse(location)
	if err != nil {
		return fmt.Errorf("%s redirects to an invalid URL: %w", d.target, err)
	}
	return RedirectError{d.target.String(), to.Redacted(), status}
}

// dialAs opens a connection from a client's source address.
func (d *Dialer) dialAs(ctx context.Context, client int) (net.Conn, error) {
	port := d.target.Port()
	if port == "" {
		port = map[bool]string{true: "443", false: "80"}[d.usesTLS()]
	}
	conn, err := d.dialTCP(ctx, client, net.JoinHostPort(d.target.Hostname(), port))
	if err != nil {
		return nil, err
	}
	isFrozen := d.Frozen > 0 && client >= d.Frozen
	if tcp, ok := conn.(*net.TCPConn); ok && isFrozen {
		if err := tcp.SetReadBuffer(4 << 10); err != nil {
			conn.Close()
			return nil, err
		}
	}
	if !d.usesTLS() {
		return conn, nil
	}
	c := tls.Client(conn, d.tlsConfig)
	hctx, cancel := context.WithTimeout(ctx, d.timeout)
	defer cancel()
	if err := c.HandshakeContext(hctx); err != nil {
		conn.Close()
		return nil, err
	}
	return c, nil
}

// keepAlive is as rare as in a browser. With Go's default, these clients would notice a lost connection before real ones do.
const keepAlive = 45 * time.Second

func (d *Dialer) dialTCP(ctx context.Context, client int, address string) (net.Conn, error) {
	return testhook.Dial(ctx, &net.Dialer{Timeout: d.timeout, LocalAddr: d.SourceAddr(client), KeepAlive: keepAlive}, "tcp", address)
}

// forwardedFor returns the client's address for X-Forwarded-For, or "" if clients share an address or it is given.
// The header is needed for a container's published port, which is local but makes all clients appear to come from
// one address.
func (d *Dialer) forwardedFor(client int) string {
	if !d.spreadSources || d.header["X-Forwarded-For"] != nil {
		return ""
	}
	return localAddress(client).String()
}

func (d *Dialer) usesTLS() bool { return d.target.Scheme == "https" || d.target.Scheme == "wss" }

// MaxClients bounds how many clients there can be, by the addresses of 127.0.0.0/8 that are used.
const MaxClients = 1 << 20

// SourceAddr returns a client's own address. It is nil if the server is on another machine, or the system has only one
// loopback address.
func (d *Dialer) SourceAddr(client int) net.Addr {
	if !d.spreadSources {
		return nil
	}
	return net.TCPAddrFromAddrPort(netip.AddrPortFrom(localAddress(client), 0))
}

// canVarySourceAddrs says whether clients of a host may have addresses of their own: the host resolves to IPv4
// loopback, and the system has all of 127.0.0.0/8, as Linux does.
func canVarySourceAddrs(ctx context.Context, u *url.URL) bool {
	if !resolvesToLoopback(ctx, u.Hostname()) {
		return false
	}
	probe, err := testhook.Listen(ctx, net.JoinHostPort(localAddress(MaxClients-1).String(), "0"))
	if err != nil {
		return false
	}
	probe.Close()
	return true
}

// resolvesToLoopback reports whether a host has IPv4 addresses, and all of them are on loopback.
func resolvesToLoopback(ctx context.Context, host string) bool {
	if testhook.HostOf(ctx) != nil { // A simulated network has no name server.
		addr, _ := netip.ParseAddr(host)
		return addr.IsLoopback()
	}
	addrs, err := net.DefaultResolver.LookupNetIP(ctx, "ip4", host)
	if err != nil || len(addrs) == 0 {
		return false
	}
	return !slices.ContainsFunc(addrs, func(a netip.Addr) bool { return !a.Unmap().IsLoopback() })
}

// localAddress returns the source address of client n, for up to MaxClients clients. Addresses start at
// 127.1.0.1 and never end in 0 or 255.
func localAddress(n int) netip.Addr {
	last, n := n%254+1, n/254
	return netip.AddrFrom4([4]byte{127, byte(1 + n>>8), byte(n), byte(last)})
}

// Authorize returns a copy of header with the Authorization for the user of a URL or for a token, if there is one.
func Authorize(header http.Header, user *url.Userinfo, token string) (http.Header, error) {
	with := http.Header{}
	maps.Copy(with, header)
	switch {
	case user != nil && token != "":
		return nil, errors.New("the URL has a user name and there is a token, but only one of them can be sent")
	case (user != nil || token != "") && header.Get("Authorization") != "":
		return nil, errors.New("--header has Authorization and there is a token or a user name, but only one of them can be sent")
	case user != nil:
		password, _ := user.Password()
		with.Set("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(user.Username()+":"+password)))
	case token != "":
		with.Set("Authorization", "Bearer "+token)
	}
	return with, nil
}

// FallbackNotice tells the user that [Dialer.OffersOnlyLongPolling] has changed the transport.
const FallbackNotice = "The server does not accept WebSockets, so all clients use long-polling."

// OffersOnlyLongPolling reports whether a WebSocket upgrade fails both before and after a successful handshake over HTTP.
// Real clients fall back to long-polling then. A handshake that lacks only the right credentials counts too, so that the run
// reports that refusal and not the upgrade. Any other failure is left for the run to report.
func (d *Dialer) OffersOnlyLongPolling(ctx context.Context, login Login, fields *metafields.Template) bool {
	cookies := &Jar{}
	if d.LogIn(ctx, login, 1, 0, cookies) != nil || d.upgradeFailure(ctx, cookies) == nil {
		return false
	}
	var s Session
	s.Init(probeClient{d.timeout}, Options{Fields: fields, User: 1})
	defer context.AfterFunc(ctx, s.Interrupt)()
	defer s.HangUp()
	if s.Dial(ctx, d, LongPolling, 0, cookies) != nil {
		return false
	}
	handshakeErr := s.Handshake()
	lacksCredentials := IsDenial(handshakeErr) || MayNeedFields(handshakeErr)
	if handshakeErr != nil && !lacksCredentials {
		return false
	}
	s.Disconnect(ctx, d.timeout)
	upgradeErr := d.upgradeFailure(ctx, cookies) // The server may have been starting at first.
	refusesBothTransports := lacksCredentials && (IsDenial(upgradeErr) || StatusOf(upgradeErr) == http.StatusServiceUnavailable)
	return upgradeErr != nil && !refusesBothTransports
}

// upgradeFailure returns why the server opens no WebSocket. It returns nil if the server opens one, or cannot be reached.
func (d *Dialer) upgradeFailure(ctx context.Context, cookies *Jar) error {
	link, err := d.openSocket(ctx, 0, cookies)
	if err == nil {
		link.Close()
	}
	if failed, ok := errors.AsType[*net.OpError](err); ok && failed.Op == "dial" {
		return nil
	}
	return err
}

// probeClient is a [Client] that ignores what it receives.
type probeClient struct{ timeout time.Duration }

func (p probeClient) ReplyTimeout(time.Duration) time.Duration { return p.timeout }
func (probeClient) Received([]byte)                            {}
func (probeClient) Replied(*bayeux.Message)                    {}
