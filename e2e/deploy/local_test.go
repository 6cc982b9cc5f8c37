//go:build e2e

package deploy

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/audience"
	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

// Comets and balancers are replaced at the same time, as by a helm upgrade. The stage pods does the same on Kubernetes.
func TestDeploymentLosesNothing(t *testing.T) {
	proc.NeedMachine(t)
	const stopDelay = 2 * time.Second
	c := cloud.New(t)
	c.APIToken = rand.Text() + rand.Text()
	c.BackendSecret = "whsec_" + base64.StdEncoding.EncodeToString([]byte(rand.Text()+rand.Text()))
	backend, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	flags := []string{
		"--backend-url", audience.ServeBackend(t, backend), "--rules-file", c.File("rules.yaml", audience.Rules),
		"--jwt-secret-file", c.File("secret", audience.JWTSecret), "--user-claim", "sub", "--anonymous",
	}
	var comets []*cloud.Comet
	for i := range 3 {
		comets = append(comets, c.Comet(fmt.Sprint("old-", i), flags...))
	}
	var service [2]atomic.Pointer[cloud.Balancer] // New connections go to these in turn.
	for i := range service {
		b := c.Balancer(fmt.Sprint("balancer-", i), "--stop-delay", stopDelay.String())
		b.Covers(comets...)
		service[i].Store(b)
	}
	var dials atomic.Int64
	users := audience.Start(t, audience.Config{
		URL: service[0].Load().URL(), APIToken: c.APIToken, Clients: 48, Rooms: 4, Pause: 100 * time.Millisecond,
		Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, service[dials.Add(1)%2].Load().Listen)
		},
	})

	var stopping []*proc.Process
	for i, old := range comets {
		next := c.Comet(fmt.Sprint("new-", i), flags...)
		b := c.Balancer(fmt.Sprint("next-balancer-", i), "--stop-delay", stopDelay.String())
		b.Takes(next.Name)
		replaced := service[i%2].Swap(b)
		replaced.Signal(syscall.SIGTERM)
		time.Sleep(stopDelay - time.Duration(i)*200*time.Millisecond) // The balancer closes its connections during the moves.
		old.Signal(syscall.SIGTERM)
		stopping = append(stopping, replaced.Process, old.Process)
	}
	for _, p := range stopping {
		if status := p.Wait(proc.Patience); status != 0 {
			t.Errorf("%s has exited with status %d, want 0", p.Name, status)
		}
	}
	users.ExpectNothingLost()
}
