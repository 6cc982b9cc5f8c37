package balancer

import (
	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/valyala/fasthttp"
)

// faultOf tells what a failed request says of the comet; empty when nothing.
//
// An idle connection that turns out closed is none: comets close them when they like.
// Neither is what a client breaks off, or the balancer; nor how a WebSocket ends, which
// nobody asks here. What pages meet with, beyond that no connection can be made, says
// more of the pages.
func faultOf(s upstream.Stage, k fleet.Kind, reused bool) fleet.Fault {
	if s == upstream.DialTimeout || s == upstream.Unreachable || s == upstream.TLSTimeout {
		return fleet.FaultDial
	}
	if k != fleet.KindBayeux {
		return ""
	}
	switch s {
	case upstream.Unsent, upstream.Sent:
		if !reused {
			return fleet.FaultReset
		}
	case upstream.Answering:
		return fleet.FaultBroken
	case upstream.Timeout:
		return fleet.FaultTimeout
	}
	return ""
}

// faultOfStatus is the same of an answer. The 500 of a /meta/connect is none: with it
// CometD's server ends one that was superseded by another
// (duplicateMetaConnectHttpResponseCode, 500 by default; 408 in older ones).
func faultOfStatus(status int, k fleet.Kind, held bool) fleet.Fault {
	if k != fleet.KindBayeux {
		return ""
	}
	switch status {
	case fasthttp.StatusInternalServerError:
		if held {
			return ""
		}
		return fleet.FaultStatus
	case fasthttp.StatusBadGateway, fasthttp.StatusServiceUnavailable, fasthttp.StatusGatewayTimeout:
		return fleet.FaultStatus
	}
	return ""
}
