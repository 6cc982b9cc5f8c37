package crowd

import (
	"context"
	"errors"
	"net"
	"net/http"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/metafields"
)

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
