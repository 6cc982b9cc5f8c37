package balancer

import (
	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/valyala/fasthttp"
)

// faultOf returns the fault to charge to the comet for a failed request, or "" if there is none.
//
// An idle connection found closed is not a fault, since comets may close them at any time. Nor is an
// abort by the client or the balancer; the end of a WebSocket is never reported here. For pages only dial
// failures count, because other failures say more about the page than about the comet.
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

// faultOfStatus is like faultOf for an answer's status. A 500 to a /meta/connect is not a fault: CometD's
// server uses it to end a superseded connect (duplicateMetaConnectHttpResponseCode, 500 by default and
// 408 in older versions).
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
