package presence

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/cluster/oort"
)

// A comet that starts gets no part from one that has just died, whose users may be on their way to it. So it asks the
// others for the pairs that it lacks, and keeps them as orphans.

const (
	channelHandover = "/oort/halley/presence"
	// How long a comet that starts waits for the parts of the others, and then for their handovers.
	partsTimeout    = 3 * time.Second
	handoverTimeout = 2 * time.Second
	// maxHandover is how many pairs one message has. Those with the longest names still fit a link.
	maxHandover = 2000
)

// handover is a message on channelHandover: a request, a piece of an answer, or its end.
type handover struct {
	Have []string `json:"have,omitzero"` // the comets whose parts are not wanted

	Pairs  []pair `json:"pairs,omitzero"`
	Millis int64  `json:"millis,omitzero"` // how long to keep them

	Done bool `json:"done,omitzero"`
}

// catchUp returns when this comet knows who is present at the others, or has waited long enough.
func (p *Presence) catchUp(ctx context.Context) {
	if p.synced != nil {
		receive(ctx, p.synced)
	}
	p.cloud.WaitReady(ctx)
	linking, cancel := context.WithTimeout(ctx, partsTimeout)
	defer cancel()
	var have, asked []string
	pollUntil(linking, func() bool {
		have = p.shared.Owners()
		entries := p.shared.Len()
		p.mu.Lock()
		defer p.mu.Unlock()
		asked = slices.Collect(maps.Keys(p.peers))
		return p.sharedEntries >= entries && !slices.ContainsFunc(asked, func(url string) bool { return !slices.Contains(have, url) })
	})

	// What the others have under this comet's URL may still be from its last run.
	request, _ := bayeux.JSON(handover{Have: slices.DeleteFunc(have, func(url string) bool { return url == p.cloud.URL() })})
	_ = p.cloud.Broadcast(channelHandover, request) // fails only for a bad channel or data
	answering, cancel := context.WithTimeout(ctx, handoverTimeout)
	defer cancel()
	complete := pollUntil(answering, func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		asked = slices.DeleteFunc(asked, func(url string) bool {
			answered, there := p.peers[url]
			return answered || !there
		})
		return len(asked) == 0
	})
	if !complete && ctx.Err() == nil {
		p.log.Warn("reporting presence although not all comets have replied", zap.Strings("missing", asked))
	}
}

// pollUntil reports whether a condition has come true before the end of ctx.
func pollUntil(ctx context.Context, ok func() bool) bool {
	for !ok() {
		if !receive(ctx, time.After(10*time.Millisecond)) {
			return false
		}
	}
	return true
}

func (p *Presence) onMessage(from oort.Member, m *bayeux.Message) {
	var h handover
	switch err := json.Unmarshal([]byte(m.Data), &h); {
	case err != nil:
		p.warnings.Log(p.log, zap.WarnLevel, "a comet has sent a malformed handover", zap.String("url", from.URL))
	case h.Have != nil:
		p.handOver(from.URL, h.Have)
	default:
		p.takeOver(from.URL, h)
	}
}

func (p *Presence) handOver(to string, have []string) {
	now, byTime := time.Now(), map[time.Duration][]pair{}
	p.mu.Lock()
	for url, part := range p.parts {
		if !slices.Contains(have, url) { // it may be dead, unnoticed so far
			byTime[linger] = slices.AppendSeq(byTime[linger], maps.Keys(part))
		}
	}
	for k, until := range p.orphans {
		byTime[until.Sub(now)] = append(byTime[until.Sub(now)], k)
	}
	p.mu.Unlock()
	send := func(h handover) {
		data, _ := bayeux.JSON(h)
		if !h.Done && !p.cloud.HasRoom(to, len(data)) { // an early leave is better than a broken link
			p.warnings.Log(p.log, zap.WarnLevel, "a handover does not fit into the link's queue", zap.String("url", to))
			return
		}
		_ = p.cloud.Send(to, channelHandover, data) // it logs who has not answered
	}
	for left, pairs := range byTime {
		for piece := range slices.Chunk(pairs, maxHandover) {
			send(handover{Pairs: piece, Millis: left.Milliseconds()})
		}
	}
	send(handover{Done: true})
}

func (p *Presence) takeOver(from string, h handover) {
	until := time.Now().Add(time.Duration(min(max(h.Millis, 0), linger.Milliseconds())) * time.Millisecond)
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, k := range h.Pairs {
		if _, user := k.split(); user != "" {
			p.keepOrphanLocked(k, until)
		}
	}
	if h.Done {
		p.peers[from] = true
	}
}
