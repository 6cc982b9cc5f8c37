package accesslog

import (
	"net/netip"
	"time"
)

// Entry is a finished request, or a WebSocket that has ended.
type Entry struct {
	Request        Request
	Began, Ended   time.Time
	Waited         time.Duration // until the comet began to answer; 0 when none did
	Kind           string        // page, message, poll, upgrade or tunnel
	By             string        // who answered: comet, balancer, refused or nobody
	Comet          string        // its name; empty when none was asked
	Reason         string        // why that comet, or why the balancer answered itself
	Status         int           // 0 when the client got no answer
	In, Out        int64         // bytes of the bodies; of a WebSocket, all bytes
	UnknownSession bool          // the comet told a poll that it does not know the session
	Cut            bool          // the answer broke off within its body
	End            string        // why the balancer ended a WebSocket; empty for anything else
}

// Request is what the client sent. The texts may point into its buffers: Append reads them before it returns.
type Request struct {
	Client             netip.Addr // the peer, or the client named by a trusted proxy
	Method, Target     []byte
	Proto, Host        []byte
	Agent, Referer, ID []byte
	TLS                uint16 // crypto/tls's number of the version; 0 without TLS
	IsForEndpoint      bool   // it is for a Bayeux endpoint, even if it has no message, as a preflight
}

// Clone returns a copy that outlives the request's buffers, with each text cut to maxText bytes.
func (r *Request) Clone() Request {
	c := *r
	for _, text := range []*[]byte{&c.Method, &c.Target, &c.Proto, &c.Host, &c.Agent, &c.Referer, &c.ID} {
		*text = append([]byte{}, (*text)[:min(len(*text), maxText)]...)
	}
	return c
}
