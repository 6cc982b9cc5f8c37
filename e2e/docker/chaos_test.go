//go:build e2e

package docker

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/schedule"
	"github.com/halleycomet/halley/e2e/internal/wire"
	"github.com/halleycomet/halley/internal/crowd/chaos"
)

// deedsInOrder is a seed of `comet chaos` that draws kill, stop, pause and disconnect, in this order, and for five
// containers another one each time.
const deedsInOrder = "76"

// checkChaos has `comet chaos` do all that it can do to a container, and asserts that the clients and the comets
// are there again afterwards, and that no message was missed.
func (p *project) checkChaos() {
	p.t.Helper()
	const rooms, rate = 10, 50
	pathVariable, awaitUndone := p.watchFaults()
	var out strings.Builder
	run := proc.Start(p.t, proc.Spec{
		Name: "comet chaos", Path: proc.Program(p.t, "comet"), Env: []string{pathVariable},
		Args: []string{
			"chaos", "--json", "--resume", "--compose", p.name + "/comet", "--seed", deedsInOrder, "--outage", "1s",
			"--at", "1s", "--at", "3s", "--at", "9s", "--at", "12s", "--duration", "10m", "--settle", "1s",
			"--clients", "40", "--rooms", strconv.Itoa(rooms), "--rate", strconv.Itoa(rate), p.URL(),
		},
		OnLine: func(line string) { out.WriteString(line + "\n") },
	})
	messages := schedule.AwaitStart(p.t, run, rooms, rate)
	awaitUndone(len(chaos.AllActions()))
	p.allHealthy()
	messages.End(p.t, wire.New(p.t, p.URL()))
	if status := run.Wait(time.Minute); status != 0 {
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

// watchFaults returns a PATH whose docker notes each command that undoes a fault, and a function that waits for these
// commands. `comet chaos` itself tells only in its report when a fault ended.
func (p *project) watchFaults() (pathVariable string, awaitUndone func(faults int)) {
	p.t.Helper()
	program, err := exec.LookPath("docker")
	if err != nil {
		p.t.Fatal(err)
	}
	const script = `#!/bin/sh
'%s' "$@" || exit
case "$*" in start* | unpause* | "network connect"*) echo "$*" >>'%s' ;; esac
`
	dir := p.t.TempDir()
	log := filepath.Join(dir, "undone")
	if err := os.WriteFile(filepath.Join(dir, "docker"), fmt.Appendf(nil, script, program, log), 0o700); err != nil {
		p.t.Fatal(err)
	}
	return "PATH=" + dir + ":" + os.Getenv("PATH"), func(faults int) {
		p.t.Helper()
		proc.Until(p.t, 2*time.Minute, "all faults are undone", func() error {
			commands, err := os.ReadFile(log)
			if err == nil && strings.Count(string(commands), "\n") < faults {
				return fmt.Errorf("only these commands have succeeded:\n%s", commands)
			}
			return err
		})
	}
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
