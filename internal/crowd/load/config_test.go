package load

import (
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/crowd"
)

func TestValidateReportsAll(t *testing.T) {
	c := DefaultConfig()
	if err := c.Validate(); err != nil {
		t.Fatal(err)
	}
	c = Config{Transport: "pigeon", Frozen: -1, Publishers: 2, Window: -1, Size: crowd.MinSize - 1, Duration: -1, WarmUp: -1, Waves: -1, Settle: -1, PID: -1}
	err := c.Validate()
	for _, setting := range []string{"transport", "clients", "frozen", "rooms", "publishers", "rate", "window", "size", "duration", "warm-up", "waves", "settle", "at-once", "timeout", "pid"} {
		if err == nil || !strings.Contains("\n"+err.Error(), "\n"+setting+": ") {
			t.Errorf("no word of %s in\n%v", setting, err)
		}
	}
}

func TestFits(t *testing.T) {
	c := DefaultConfig()
	c.Clients, c.Publishers = 1000, 10
	if err := c.checkDescriptors(1010 + reservedDescriptors); err != nil {
		t.Error(err)
	}
	err := c.checkDescriptors(1010 + reservedDescriptors - 1)
	if err == nil || !strings.Contains(err.Error(), "use at most 999 clients") {
		t.Error(err)
	}
	if err := c.checkDescriptors(20); err == nil || strings.Contains(err.Error(), "at most") {
		t.Error(err)
	}
	c.Transport = LongPolling
	if c.descriptorsNeeded() != 1000+2*10+50+reservedDescriptors {
		t.Errorf("%d files", c.descriptorsNeeded())
	}
}
