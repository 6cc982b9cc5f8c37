//go:build e2e

// Package resume tests durable channels with the unmodified JavaScript clients of CometD and Faye, which have halley.js,
// and with jsforce, which has Salesforce's replay extension. It also runs the tests of halley.js itself.
package resume

import (
	"slices"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/releases"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestMain(m *testing.M) { proc.MainWithSlots(m) }

const (
	durableChannels = "/orders/**,/chat/*,/quiet/*"
	jsforce         = "resume" // its project
)

// kinds have CometD's client over each transport, with and without the ack extension, and Faye's.
func kinds() []peer.Options { return kindsWith(peer.JavaScript(), peer.JavaScript()) }

// kindsWith returns these projects of CometD and Faye's, with each transport that they have in Node. CometD's have the ack
// extension by turns.
func kindsWith(cometds ...string) (all []peer.Options) {
	for i, project := range cometds {
		all = append(all,
			peer.Options{Project: project, Transport: peer.WebSocket, Ack: i%2 == 1},
			peer.Options{Project: project, Transport: peer.LongPolling, Ack: i%2 == 0})
	}
	return append(all,
		peer.Options{Project: "faye", Transport: peer.WebSocket},
		peer.Options{Project: "faye", Transport: peer.LongPolling})
}

// withReleased adds clients with the last release's halley.js, which browsers have cached.
func withReleased(t *testing.T) []peer.Options {
	script := releasedScript(t)
	return append(kinds(),
		peer.Options{Project: peer.JavaScript(), Transport: peer.WebSocket, Script: script},
		peer.Options{Project: peer.JavaScript(), Transport: peer.LongPolling, Script: script},
		peer.Options{Project: "faye", Transport: peer.WebSocket, Script: script})
}

func releasedScript(t *testing.T) string { return releases.Last(t).Fixture("halley.js") }

// needLibraries installs all versions, because testdata/clients/resume/libraries.js loads them all.
func needLibraries(t *testing.T) {
	for _, project := range []string{"node5", "node7", "node8", "node9", "faye", jsforce} {
		peer.Need(t, project)
	}
}

// startHost starts the Node process for clients of all libraries. They trust the authority in a PEM file, if one is named.
func startHost(t *testing.T, authority string) *peer.Host {
	needLibraries(t)
	return peer.StartHost(t, "resume", authority)
}

// site is a store, and a balancer in front of comets that are started one by one. So a fault of the only one that runs
// hits every client. The publishers have a comet of their own, which the balancer does not know.
type site struct {
	*cloud.Cloud
	t          *testing.T
	flags      []string // of each comet
	unused     []string // the addresses of the comets to come
	listed     []string
	publishing *cloud.Comet
	comet      *cloud.Comet // the one that was started last
	front      *cloud.Balancer
}

func newSite(t *testing.T, cometFlags, balancerFlags []string) *site {
	s := &site{Cloud: cloud.New(t), t: t}
	s.flags = append([]string{"--durable-channels", durableChannels, "--store", startStore(t, s.Cloud)}, cometFlags...)
	for range 4 {
		addr := testenv.Addr(t)
		s.unused, s.listed = append(s.unused, addr), append(s.listed, "http://"+addr)
	}
	s.publishing = s.Comet("publishing", s.flags...)
	s.nextComet()
	// A poller with the ack extension moves when an answer is empty or the drain ends, and here few answers are empty.
	s.front = s.StartingStaticBalancer("balancer", s.listed, slices.Concat(balancerFlags, []string{"--drain-time", "8s"})...)
	s.front.Covers(s.comet)
	return s
}

// startStore returns the URL of a new store.
func startStore(t *testing.T, c *cloud.Cloud) string {
	store := testenv.Addr(t)
	proc.Start(t, proc.Spec{
		Name: "store", Path: proc.Program(t, "comet"), Env: c.Env(),
		Args: []string{"store", "--listen", store, "--store-dir", t.TempDir()},
	})
	return "nats://" + store
}

// nextComet starts a comet, and returns the one before it when the balancer uses the new one.
func (s *site) nextComet() (before *cloud.Comet) {
	before, addr := s.comet, s.unused[0]
	s.unused = s.unused[1:]
	s.comet = s.Comet("comet-"+addr[strings.LastIndex(addr, ":")+1:], slices.Concat(s.flags, []string{"--listen", addr})...)
	if s.front != nil {
		s.front.Covers(s.comet)
	}
	return before
}
