package balancer

import "testing"

func TestReturningClientsKeepToTheRateOfTheirNetwork(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	cfg := quickConfig()
	cfg.HandshakeRatePrefix = 2
	cfg.HandshakeWait = 0
	c := newFakeComet(t, "a", answerOK)
	b := startWithFrozenRates(t, cfg, c)
	b.admission.expectReturns(returningClients)
	for range returningClients {
		b.post(handshakeMessage)
	}
	if got, most := c.requests(), cfg.HandshakeRatePrefix+1; got == 0 || got > most {
		t.Errorf("%d handshakes of one network were admitted, want 1 to %d", got, most)
	}
}
