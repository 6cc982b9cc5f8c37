//go:build e2e

package bench

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"math"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/rig"
	"github.com/halleycomet/halley/e2e/internal/wire"
	"github.com/halleycomet/halley/internal/crowd/chaos"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// measure runs the storm once. What the return costs is the usage during the time after the kill, less that of the same time again.
func (s storm) measure(t *testing.T, p proxy) map[string]float64 {
	comets := cloud.New(t).Comets(3)
	var backends []string
	for _, c := range comets {
		backends = append(backends, c.Listen)
	}
	scheme, file := "http", ""
	if s.isSecure {
		scheme, file = "https", certificate(t)
	}
	front, addr := p.start(t, backends, tlsFiles{certificate: file})
	url := scheme + "://" + addr.String() + cloud.Path
	bystander := startBystander(t, url, comets[0])
	awaitFault, awaitReport := s.startClients(t, url, file)
	awaitFault()
	if s.killsProxy {
		front.Kill()
		front.StartAgain()
		back := awaitReport().Back
		return map[string]float64{s.name + "/all": back.Max, s.name + "/half": back.P50}
	}
	proxyUsage := []rig.Usage{usageOf(t, front)}
	cometUsage := []rig.Usage{usageOf(t, comets[1].Process, comets[2].Process)}
	killed := time.Now()
	comets[0].Kill()
	for i := range 2 {
		rest(time.Until(killed.Add(time.Duration(i+1) * s.watch)))
		proxyUsage = append(proxyUsage, usageOf(t, front))
		cometUsage = append(cometUsage, usageOf(t, comets[1].Process, comets[2].Process))
	}
	fault := awaitReport()
	took := time.Duration(fault.Back.Max * float64(time.Millisecond))
	if took > s.watch {
		t.Logf("the storm took %v, but its cost was measured for %v", took, s.watch)
	}
	cpuForEach := func(u []rig.Usage) float64 {
		return float64((u[1].CPU-u[0].CPU)-(u[2].CPU-u[1].CPU)) / float64(time.Microsecond) / float64(fault.Hit)
	}
	figures := map[string]float64{
		s.name + "/all": fault.Back.Max, s.name + "/half": fault.Back.P50,
		s.name + "/cpu": cpuForEach(proxyUsage), s.name + "/comets": cpuForEach(cometUsage),
		s.name + "/memory": each(proxyUsage[0].Resident, proxyUsage[1].Resident, fault.Hit),
	}
	if survivorMarkedDown.MatchString(front.Log()) {
		t.Logf("the bystander's latency is left out, because HAProxy closed the connections to a surviving comet:\n%s", front.Log())
		return figures
	}
	figures[s.name+"/p99"] = bystander.p99(t, killed, killed.Add(took))
	return figures
}

// survivorMarkedDown matches HAProxy's log if errors in the storm have made it mark a live comet down. The killed comet is s0.
var survivorMarkedDown = regexp.MustCompile(`Server cometd/s[12] is DOWN, reason: Health analyze`)

func usageOf(t *testing.T, all ...*proc.Process) (total rig.Usage) {
	t.Helper()
	for _, p := range all {
		u, err := rig.UsageOf(p.PID())
		if err != nil {
			t.Fatal(err)
		}
		total.CPU += u.CPU
		total.Resident += u.Resident
	}
	return total
}

// startClients starts `comet chaos`. Its fault only opens a pipe, so that the test learns when to kill.
func (s storm) startClients(t *testing.T, url, certificate string) (awaitFault func(), awaitReport func() chaos.Fault) {
	t.Helper()
	pipe := filepath.Join(t.TempDir(), "fault")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	args := []string{
		"chaos", "--json", url, "--clients", strconv.Itoa(s.clients), "--transport", s.transport, "--rooms", "100", "--rate", "10", "--arrivals", "0",
		"--settle", "1s", "--duration", (s.age + 2*s.watch + time.Second/2).String(), "--at", s.age.String() + " : < " + pipe,
	}
	if certificate != "" {
		args = append(args, "--ca-file", authorityOf(certificate))
	}
	cmd := exec.CommandContext(t.Context(), proc.Program(t, "comet"), args...)
	var out, log strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	wait := sync.OnceValue(cmd.Wait)
	go func() { // so that awaitFault returns if there is no fault
		_ = wait() // awaitReport reports it
		if f, err := os.OpenFile(pipe, os.O_RDONLY|syscall.O_NONBLOCK, 0); err == nil {
			f.Close()
		}
	}()
	awaitFault = func() {
		if err := os.WriteFile(pipe, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return awaitFault, func() chaos.Fault {
		var r chaos.Report
		if err := wait(); err != nil || json.Unmarshal([]byte(out.String()), &r) != nil || len(r.Faults) != 1 {
			t.Fatalf("comet chaos: %v\n%s%s", err, &log, &out)
		}
		fault := r.Faults[0]
		if r.Connected != s.clients || fault.Hit == 0 || fault.Away > 0 {
			t.Fatalf("%d of %d clients came, %d were hit, %d stayed away: %v", r.Connected, s.clients, fault.Hit, fault.Away, r.Troubles)
		}
		return fault
	}
}

// bystander is a client of a surviving comet that publishes to itself through the proxy.
type bystander struct {
	mu        sync.Mutex
	latencies map[int64]time.Duration // by when the message was due, in Unix nanoseconds
}

const bystanderPause = 5 * time.Millisecond

// startBystander makes sessions until one is not on the victim.
func startBystander(t *testing.T, url string, victim *cloud.Comet) *bystander {
	t.Helper()
	direct := wire.New(t, victim.URL())
	direct.MustHandshake()
	b := &bystander{latencies: map[int64]time.Duration{}}
	cfg := client.DefaultConfig(url)
	cfg.TLS = &tls.Config{InsecureSkipVerify: true} //nolint:gosec // The test has just started that server.
	cfg.OnMessage = func(m *bayeux.Message) {
		due, _ := strconv.ParseInt(m.Data.Text(), 10, 64)
		b.mu.Lock()
		defer b.mu.Unlock()
		b.latencies[due] = time.Since(time.Unix(0, due))
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	for n := 1; ; n++ {
		cfg.Dial = (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 250, byte(n))}}).DialContext // the address may be what places it
		c, err := client.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		t.Cleanup(stop)
		running.Go(func() { _ = c.Run(ctx) }) // a failure shows as missing deliveries
		proc.Until(t, proc.Patience, "the bystander has subscribed", func() error { return c.Subscribe(ctx, "/bystander") })
		if c.ClientID()[:sticky.TagLen] == direct.ClientID[:sticky.TagLen] {
			stop()
			continue
		}
		running.Go(func() {
			for due := time.Now(); ctx.Err() == nil; due = due.Add(bystanderPause) {
				rest(time.Until(due))
				running.Go(func() { _ = c.Publish(ctx, "/bystander", bayeux.String(strconv.FormatInt(due.UnixNano(), 10))) })
			}
		})
		return b
	}
}

// p99 returns that percentile, in milliseconds, of the messages that were due in a period. It fails if one is missing.
func (b *bystander) p99(t *testing.T, from, to time.Time) float64 {
	t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	var all []time.Duration
	for due, latency := range b.latencies {
		if due >= from.UnixNano() && due < to.Add(bystanderPause).UnixNano() {
			all = append(all, latency)
		}
	}
	if want := max(1, int(to.Sub(from)/bystanderPause)); len(all) < want {
		t.Fatalf("the bystander got %d of %d messages", len(all), want)
	}
	slices.Sort(all)
	return float64(all[int(math.Ceil(0.99*float64(len(all))))-1]) / float64(time.Millisecond)
}
