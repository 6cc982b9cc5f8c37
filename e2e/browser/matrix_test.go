//go:build e2e

package browser

import (
	"sync"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/matrix"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

// elsewhere is the origin of pages that do not come from the comet's host.
const elsewhere = "http://localhost:8000"

// Clients in the tabs of a real browser: CometD's and Faye's over the transports that they have there,
// from a page of the comet's origin and from another one.
func TestMatrix(t *testing.T) {
	runMatrix(t, []peer.Options{
		{Project: peer.JavaScript(), Transport: peer.CallbackPolling},
		{Project: peer.JavaScript(), Transport: peer.LongPolling, Page: elsewhere},
		{Project: "faye", Transport: peer.CallbackPolling, Page: elsewhere},
	})
}

func TestMatrixOfTheTransportsThatNodeHasToo(t *testing.T) {
	proc.Repeats(t, "TestMatrix of the packages node and faye")
	runMatrix(t, []peer.Options{
		{Project: peer.JavaScript(), Transport: peer.WebSocket},
		{Project: peer.JavaScript(), Transport: peer.LongPolling},
		{Project: "faye", Transport: peer.WebSocket},
		{Project: "faye", Transport: peer.LongPolling},
	})
}

func runMatrix(t *testing.T, clients []peer.Options) {
	b := peer.StartBrowser(t)
	// Tabs that load together all finish at the end, so each client's time to connect would include the loading of all.
	var loading sync.Mutex
	openInTurn := func(tb testing.TB, o peer.Options) *peer.Client {
		loading.Lock()
		defer loading.Unlock()
		c := b.Open(tb, o)
		c.Opened()
		return c
	}
	var all []matrix.Kind
	for _, o := range clients {
		o.Jar = "all" // the comets are many
		k := matrix.Kind{Options: o, Start: openInTurn, HasAck: o.Project != "faye"}
		if o.Page != "" {
			k.Comet = []string{"--origins", o.Page}
			// CometD's client takes a failed handshake for a browser that cannot ask another origin, and
			// would go on with callback-polling.
			k.GivesUp = o.Transport == peer.LongPolling
		}
		if o.Project == "faye" && o.Transport == peer.LongPolling {
			// Where it could use EventSource it tries it, announced or not, and goes on without.
			k.Probes = 1
		}
		all = append(all, k)
	}
	matrix.Run(t, all...)
}
