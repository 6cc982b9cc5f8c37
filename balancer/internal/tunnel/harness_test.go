package tunnel

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"testing"

	"github.com/halleycomet/halley/balancer/internal/eventloop"
	"github.com/halleycomet/halley/internal/net/panicguard"
	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

func TestMain(m *testing.M) { testenv.Main(m) }

// owner is that of a test's tunnel.
type owner struct {
	releaseOrder string
	ended        chan CloseReason
	messages     atomic.Int64 // that were counted
	seesReplies  atomic.Bool
	cutOffs      atomic.Int64
	panics       atomic.Int64
}

func (o *owner) CountMessages(messages int)       { o.messages.Add(int64(messages)) }
func (o *owner) Admit(*Tunnel, []byte) Wait       { return nil }
func (o *owner) OnCometData()                     {}
func (o *owner) OnPanic(*panicguard.Panic)        { o.panics.Add(1) }
func (o *owner) OnEnd(_ *Tunnel, why CloseReason) { o.ended <- why }

// Refuse answers a message with "no " and itself, one that says ignore not at all, and panics if told to.
func (o *owner) Refuse(message []byte) []byte {
	if string(message) == "panic" {
		panic(panicguard.Drill)
	}
	if bytes.Equal(message, []byte("ignore")) {
		return nil
	}
	return append([]byte("no "), message...)
}

// kind is how a test's client is connected.
type kind string

const (
	plain   kind = "plain"
	overTLS kind = "TLS"
)

// everyKind runs a test with a client that speaks TLS, and with one that does not.
func everyKind(t *testing.T, test func(*testing.T, kind)) {
	for _, k := range []kind{plain, overTLS} {
		t.Run(string(k), func(t *testing.T) { test(t, k) })
	}
}

// peer is one end of a connection that can be half-closed.
type peer interface {
	net.Conn
	CloseWrite() error
}

// connect returns the client's and the tunnel's end of a connection of this kind. Over TLS, the client
// reads io.EOF only after close_notify.
func (k kind) connect(t *testing.T, outer, inner peer) (client, tunnel peer) {
	t.Helper()
	if k == plain {
		return outer, inner
	}
	serverConfig, clientConfig := tlstest.Configs(t)
	serverConfig.DynamicRecordSizingDisabled = true // as in the balancer
	c, s := tls.Client(tlstest.Strict(outer), clientConfig), eventloop.Server(inner, serverConfig)
	failed := make(chan error, 1)
	go func() { failed <- c.Handshake() }()
	if err := errors.Join(s.Handshake(), <-failed); err != nil {
		t.Fatal(err)
	}
	return c, s
}

// expectCloseFrame reads the close frame that a comet gets. It must say that the client moves in a drain, and only then.
func expectCloseFrame(t *testing.T, comet io.Reader, why CloseReason) {
	t.Helper()
	d := wsframe.Decoder{Limit: wsframe.MaxControl}
	var m wsframe.Message
	for b := make([]byte, 1); m.Op == 0; {
		_, err := io.ReadFull(comet, b)
		if err == nil {
			m, _, err = d.Next(b)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if m.Op != wsframe.OpClose || wsframe.CodeOf(m.Payload) != wsframe.GoingAway || wsframe.IsDismissal(m.Payload) != (why == Draining) {
		t.Fatalf("%v: the comet gets opcode %d with %q", why, m.Op, m.Payload)
	}
}

func (o *owner) ReleaseOrder() string      { return o.releaseOrder }
func (o *owner) SawOnlyReplies() bool      { return o.seesReplies.Load() }
func (o *owner) AwaitsDelivery() bool      { return false }
func (o *owner) OnCutOff()                 { o.cutOffs.Add(1) }
func (o *owner) WatchClient([]byte) int    { return 0 }
func (o *owner) WatchComet([]byte) int     { return 0 }
func (o *owner) OnCometClose([]byte, bool) {}
