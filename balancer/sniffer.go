package balancer

import (
	"bytes"
	"compress/gzip"
	"io"
	"net/netip"
	"strings"
	"time"

	"github.com/halleycomet/halley/balancer/internal/arrival"
	"github.com/halleycomet/halley/balancer/internal/dialogue"
	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/sticktable"
	"github.com/halleycomet/halley/bayeux"
)

// sniffer extracts the new session from the answer to a handshake. It reads the answer as it is relayed,
// and records the session before the client has received all of it.
type sniffer struct {
	young  *shortLived
	ip     netip.Addr        // the client's
	table  *sticktable.Table // nil if the session's comet need not be learnt
	comet  *fleet.Comet
	tell   func(arrival.Event) // is told whether the handshake was accepted or denied
	jsonp  bool
	seen   []byte
	lost   bool // the answer is too long to inspect
	denied bool // it refuses the handshake, without the advice to try again
}

// snifferOf returns the sniffer for a request to c, or nil if it is not a handshake. The session's comet
// is not learnt if learning is off, or if c gossips and so tags its clientIds.
func (b *Balancer) snifferOf(rq *request, c *fleet.Comet) *sniffer {
	if !rq.Handshake {
		return b.sniffStrayHandshake(rq, c)
	}
	l := &sniffer{young: b.shortLived, ip: rq.conf.address(rq.IP), comet: c, jsonp: rq.callback != ""}
	client := b.identifyClient(rq)
	l.tell = func(e arrival.Event) { b.noteHandshake(client, c, e) }
	if !c.Gossips && rq.conf.Routing.LearnSessions > 0 && rq.conf.Keys.ClientID {
		l.table = b.stickTable
	}
	return l
}

// see takes the next part of the answer.
func (l *sniffer) see(part []byte) {
	if l == nil || l.lost {
		return
	}
	if len(l.seen)+len(part) > wholeAnswer {
		l.lost, l.seen = true, nil
		return
	}
	l.seen = append(l.seen, part...)
}

// end is called at the end of the answer, with its status and how it is encoded.
func (l *sniffer) end(status int, encoding string) {
	if l == nil {
		return
	}
	if status != 200 {
		if asksForLogin(status) {
			l.tell(arrival.Denied)
		}
		return
	}
	ids, ok := l.sessions(encoding)
	if l.lost || !ok {
		if l.table != nil {
			l.table.CountUnreadable()
		}
		return
	}
	if l.denied {
		l.tell(arrival.Denied)
	}
	for _, id := range ids {
		l.tell(arrival.Accepted)
		l.comet.Began(id)
		l.young.began(l.ip, id, time.Now())
		if l.table != nil {
			l.table.Learn(id, l.comet.NameTag)
		}
	}
}

// sessions are the clientIds of the sessions that the answer begins.
func (l *sniffer) sessions(encoding string) (ids []string, ok bool) {
	answer := l.seen
	switch strings.ToLower(encoding) {
	case "", "identity":
	case "gzip", "x-gzip":
		r, err := gzip.NewReader(bytes.NewReader(answer))
		if err != nil {
			return nil, false
		}
		if answer, err = io.ReadAll(io.LimitReader(r, wholeAnswer)); err != nil {
			return nil, false
		}
	default:
		return nil, false
	}
	if l.jsonp {
		from, to := bytes.IndexByte(answer, '('), bytes.LastIndexByte(answer, ')')
		if from < 0 || to < from {
			return nil, false
		}
		answer = answer[from+1 : to]
	}
	messages, err := bayeux.Parse(answer)
	if err != nil {
		return nil, false
	}
	for i := range messages {
		switch m := &messages[i]; {
		case m.Channel != bayeux.MetaHandshake:
		case !m.Successful:
			l.denied = dialogue.IsFinal(m.Advice)
		case m.ClientID != "":
			ids = append(ids, strings.Clone(m.ClientID)) // do not retain the whole answer
		}
	}
	return ids, true
}
