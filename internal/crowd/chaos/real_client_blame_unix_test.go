//go:build unix

package chaos

import (
	"testing"
	"time"
)

func TestRealClientIsNotBlamedForAFailedPublisher(t *testing.T) {
	t.Parallel()
	for commandError, want := range map[string]bool{"": true, "it has crashed": false} {
		r := newLoneClient(t, Kind{RealClient: 1}, nil).run
		r.cfg.SubscribeWith = []string{"exec sleep 3600"}
		if err := r.startRealClients(); err != nil {
			t.Fatal(err)
		}
		report := &Report{CommandError: commandError, RealClients: make([]RealClient, 1)}
		r.judgeRealClients(report, time.Minute)
		if got := report.RealClients[0].Failure; (got != "") != want {
			t.Errorf("with the publisher's error %q, got the failure %q, want one: %v", commandError, got, want)
		}
	}
}
