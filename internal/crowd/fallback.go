package crowd

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/metafields"
)

// FallbackNotice tells the user that [Dialer.OffersOnlyLongPolling] has changed the transport.
const FallbackNotice = "The server does not accept WebSockets, so all clients use long-polling."

// OffersOnlyLongPolling reports whether a WebSocket upgrade fails both before and after a successful handshake over HTTP.
// Real clients fall back to long-polling then. Any other failure is left for the run to report.
func (d *Dialer) OffersOnlyLongPolling(ctx context.Context, login Login, fields *metafields.Template) bool {
	cookies := &Jar{}
	if d.LogIn(ctx, login, 1, 0, cookies) != nil || !d.upgradeFails(ctx, cookies) {
		return false
	}
	var s Session
	s.Init(probeClient{d.timeout}, Options{Fields: fields, User: 1})
	defer context.AfterFunc(ctx, s.Interrupt)()
	defer s.HangUp()
	if s.Dial(ctx, d, LongPolling, 0, cookies) != nil || s.Handshake() != nil {
		return false
	}
	s.Disconnect(ctx, d.timeout)
	return d.upgradeFails(ctx, cookies) // the server may have been starting at first
}

// upgradeFails reports whether the server can be reached, but opens no WebSocket.
func (d *Dialer) upgradeFails(ctx context.Context, cookies *Jar) bool {
	link, err := d.openSocket(ctx, 0, cookies)
	if err == nil {
		link.Close()
		return false
	}
	failed, ok := errors.AsType[*net.OpError](err)
	return !ok || failed.Op != "dial"
}

// probeClient is a [Client] that ignores what it receives.
type probeClient struct{ timeout time.Duration }

func (p probeClient) ReplyTimeout(time.Duration) time.Duration { return p.timeout }
func (probeClient) Received([]byte)                            {}
func (probeClient) Replied(*bayeux.Message)                    {}
