//go:build e2e

package audit

import (
	"errors"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cut"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// offlineTime outlasts a first retry of each client.
const offlineTime = 2 * time.Second

// edgeEvent makes its victims lose messages. A planned event has no victims.
type edgeEvent struct {
	name    string
	victims []*edgeUser
	play    func(victims []*edgeUser)
}

// listEdgeEvents returns the events in their order. The balancer's restart follows the faults, because the guarantee does not
// cover a loss in the seconds around it.
func listEdgeEvents(site *edgeSite, users *edgeUsers) []edgeEvent {
	return []edgeEvent{
		{"frozen pages", users.pages, users.freeze},
		{"a change of networks", users.phones[0], func(victims []*edgeUser) { users.changeNetworks(victims, 0) }},
		{"a time offline", users.phones[1], func(victims []*edgeUser) { users.changeNetworks(victims, offlineTime) }},
		{"a restart of each comet", nil, func([]*edgeUser) { site.restartComets() }},
		{"a restart of the balancer", nil, func([]*edgeUser) { site.restartBalancer() }},
		{"a message for the quiet users", nil, func([]*edgeUser) { users.publish(site.comets[0], quietChannel) }},
	}
}

// freeze stops the scripts of pages. Chromium still reads their WebSockets and answers pings. When a page runs again, Chromium
// discards what it has read, and closes the socket with the code 1001.
func (e *edgeUsers) freeze(pages []*edgeUser) {
	for _, u := range pages {
		u.client.Freeze()
	}
	e.awaitMoreMessages()
	for _, u := range pages {
		u.client.Thaw()
	}
}

// changeNetworks lets the users' connections go silent, and then closes them at the users' end alone. nginx goes on writing
// to them. New connections fail for the time offline.
func (e *edgeUsers) changeNetworks(phones []*edgeUser, offline time.Duration) {
	// Requests pass until a response is lost, because a poller whose request is lost misses nothing.
	for _, u := range phones {
		u.network.FromComet(cut.Nothing())
	}
	for _, u := range phones {
		proc.Until(e.t, proc.Patience, "the network of "+u.client.Name+" loses something", func() error {
			if _, lost := u.network.Dropped(); lost == 0 && u.subscription == busyChannel {
				return errors.New("nothing has come for it")
			}
			return nil
		})
		u.network.FromClient(cut.Nothing())
	}
	e.awaitMoreMessages()

	nowhere := testenv.Addr(e.t)
	for _, u := range phones {
		if offline > 0 {
			u.network.Retarget(nowhere)
		}
		u.network.Abandon()
	}
	time.Sleep(offline) // the fault's own time
	for _, u := range phones {
		u.network.Retarget(e.site.nginx)
	}
}
