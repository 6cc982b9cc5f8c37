//go:build e2e

package docker

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/crowd/chaos"
)

// deedsInOrder is a seed of `comet chaos` that draws kill, stop, pause and disconnect, in this order, and for five
// containers another one each time.
const deedsInOrder = "76"

// checkChaos has `comet chaos` do all that it can do to a container, and asserts that the clients and the comets
// are there again afterwards, and that no message was missed.
func (p *project) checkChaos() {
	p.t.Helper()
	var out strings.Builder
	run := proc.Start(p.t, proc.Spec{
		Name: "comet chaos", Path: proc.Program(p.t, "comet"),
		Args: []string{
			"chaos", "--json", "--resume", "--compose", p.name + "/comet", "--seed", deedsInOrder, "--outage", "1s",
			"--at", "1s", "--at", "3s", "--at", "9s", "--at", "12s", "--duration", "16s", "--settle", "1s", "--grace", "2m",
			"--clients", "40", "--rate", "50", p.URL(),
		},
		OnLine: func(line string) { out.WriteString(line + "\n") },
	})
	if status := run.Wait(4 * time.Minute); status != 0 {
		p.t.Fatalf("comet chaos ended with %d", status)
	}
	var r chaos.Report
	if err := json.Unmarshal([]byte(out.String()), &r); err != nil {
		p.t.Fatalf("%v:\n%s", err, &out)
	}
	var did []string
	for i := range r.Faults {
		f := &r.Faults[i]
		deed, _, _ := strings.Cut(f.What, " ")
		did = append(did, deed)
		if f.Error != "" || f.Until <= f.At {
			p.t.Errorf("%s, from %v s to %v s: %s", f.What, f.At, f.Until, f.Error)
		}
		// A client that is moved while its comet stands still may find a message of that moment in both sessions.
		if i < 2 && f.Doubled > 0 {
			p.t.Errorf("%s: %d messages came twice", f.What, f.Doubled)
		}
	}
	if got := strings.Join(did, " "); got != "kill stop pause disconnect" {
		p.t.Errorf("the faults were %q", got)
	}
	if r.Connected != 40 || r.Total.Hit == 0 || r.Total.Away != 0 || r.Total.Delivered == 0 {
		p.t.Errorf("%d clients came in, %d were hit, %d are away, %d messages came", r.Connected, r.Total.Hit, r.Total.Away, r.Total.Delivered)
	}
	p.allHealthy()
}

func (p *project) allHealthy() {
	p.t.Helper()
	proc.Until(p.t, time.Minute, "the balancer uses all comets", func() error {
		status := docker(p.t, "exec", p.containers("balancer")[0], "/balancer", "status")
		if n := strings.Count(status, " healthy "); n != 5 {
			return fmt.Errorf("%d of 5\n%s", n, status)
		}
		return nil
	})
}

// checkAddresses asserts that the clients that go by address, as Faye's do, are spread by the one that a proxy on
// this machine tells.
func (p *project) checkAddresses() {
	p.t.Helper()
	comets := map[string]bool{}
	for i := range 30 {
		const handshake = `[{"channel":"/meta/handshake","version":"1.0","supportedConnectionTypes":["in-process","websocket","long-polling"],"id":"1"}]`
		request, err := http.NewRequestWithContext(p.t.Context(), http.MethodPost, p.URL(), strings.NewReader(handshake))
		if err != nil {
			p.t.Fatal(err)
		}
		request.Header.Set("X-Forwarded-For", fmt.Sprintf("203.0.113.%d", i))
		answer, err := http.DefaultClient.Do(request)
		if err != nil {
			p.t.Fatal(err)
		}
		answer.Body.Close()
		if answer.StatusCode != http.StatusOK {
			p.t.Fatalf("a handshake is answered with %s", answer.Status)
		}
		for _, c := range answer.Cookies() {
			if c.Name == "BAYEUX_BROWSER" && len(c.Value) > 8 {
				comets[c.Value[:8]] = true // the comet's tag
			}
		}
	}
	if len(comets) < 2 {
		p.t.Errorf("30 sessions of 30 addresses are with %d comets", len(comets))
	}
}
