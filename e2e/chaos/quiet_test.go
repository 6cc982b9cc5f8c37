//go:build e2e

package chaos

import (
	"reflect"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/crowd/chaos"
)

// lastWait is how long a run waits for more messages, where none may be missing. It outlasts a stall of the server.
const lastWait = "1500ms"

// nothing is a run in which nothing happens: nothing is reported, and everything is counted to the message.
func nothing(t *testing.T, b brand, s server, url string) {
	t.Helper()
	before := s.count()
	clean(t, begin(t, url+b.path, "--transport", b.transport, "--like", "mixed", "--settle", lastWait).report(t))
	if made := s.count() - before; s.made != nil && made != sessions {
		t.Errorf("the server has made %d sessions, want %d", made, sessions)
	}
}

// The servers that have the extension for acknowledged messages deliver by it, once.
func TestNothingHappensWithAcknowledgements(t *testing.T) {
	proc.Slow(t)
	for name, start := range map[string]func(t *testing.T) (url, transport string){
		"Halley": func(t *testing.T) (string, string) {
			return brands[0].start(t, anywhere).url, "mixed"
		},
		"CometD in Node": func(t *testing.T) (string, string) {
			return peer.StartReference(t, "cometd", 30*time.Second), "long-polling"
		},
	} {
		t.Run(name, func(t *testing.T) {
			url, transport := start(t)
			clean(t, begin(t, url+"/cometd", "--transport", transport, "--ack", "all", "--settle", lastWait).report(t))
		})
	}
}

// clean wants a report of a run in which nothing happened.
func clean(t *testing.T, r *chaos.Report) {
	t.Helper()
	if r.Connected != clients || r.Total.Published != published || r.Total.Delivered != published*clients/rooms {
		t.Errorf("%d clients, %d published, %d delivered", r.Connected, r.Total.Published, r.Total.Delivered)
	}
	wrong := r.Total
	wrong.Published, wrong.Delivered = 0, 0
	// These depend on the speed of the machine.
	wrong.Late, wrong.Latency, wrong.Silence, wrong.Groups = 0, chaos.Times{}, chaos.Times{}, nil
	if !reflect.DeepEqual(wrong, chaos.Outcome{}) || r.Stray != 0 || r.Contradicted != 0 || len(r.Troubles)+len(r.Refused)+len(r.Faults) != 0 {
		t.Errorf("%+v, %d stray, %d contradicted; troubles %v, refused %v, faults %v",
			wrong, r.Stray, r.Contradicted, r.Troubles, r.Refused, r.Faults)
	}
}
