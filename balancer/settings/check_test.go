package settings

import (
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/bayeux"
)

func TestDefaultIsValid(t *testing.T) {
	c := Default()
	c.Comets = []string{"http://a", "http://b:8081/"}
	if err := c.Validate(); err != nil {
		t.Error(err)
	}
}

// All mistakes are reported at once, each with the name of its setting.
func TestValidateNamesAll(t *testing.T) {
	c := Default()
	c.Path = "cometd/"
	c.Comets = []string{"http://A.example", "http://a.example:80", "ftp://b", "http://c/cometd", "10.0.0.1:80"}
	c.Place = "random"
	c.Keys = fleet.Keys{}
	c.TrustedProxies = []string{"here"}
	c.Origins = []string{"nowhere"}
	c.CheckInterval, c.RecheckInterval, c.CheckTimeout = 0, -1, 0
	c.Fall, c.Rise, c.HandshakeRate = 0, -1, -1
	c.Routing.LearnTime, c.Outliers.PassiveWindow, c.HandshakeWait = 0, 0, time.Hour
	c.Cookie = bayeux.Cookie{Name: "a b", Domain: "a;b", Path: "x", SameSite: "none", Partitioned: true}
	err := c.Validate()
	if err == nil {
		t.Fatal("valid")
	}
	for _, want := range []string{
		"path:", `"http://a.example:80": is listed twice`, `"ftp://b": has scheme`, `"10.0.0.1:80": is not a URL like http://host:port`, `"http://c/cometd": has a path`, "place:", "keys:",
		"trusted-proxies:", "origins:", "check-interval:", "recheck-interval:", "check-timeout:", "fall:", "rise:", "handshake-rate:",
		"learn-time:", "passive-window:", "handshake-wait:",
		"browser-cookie-name:", "browser-cookie-domain:", "browser-cookie-path:", "browser-cookie-same-site:", "browser-cookie-partitioned:",
	} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%s is missing in:\n%v", want, err)
		}
	}
	c = Default()
	c.Place, c.Keys = fleet.PlaceIP, fleet.Keys{Cookie: true}
	if err := c.Validate(); err == nil || !strings.Contains(err.Error(), "place:") {
		t.Errorf("place ip without the key: %v", err)
	}
}

// Invalid limits are reported by name, and unusual but valid ones are accepted.
func TestLimitsAreChecked(t *testing.T) {
	for _, setting := range []struct {
		name string
		of   func(*Limits) *time.Duration
		zero bool // it may be
	}{
		{"read-timeout", func(l *Limits) *time.Duration { return &l.ReadTimeout }, false},
		{"write-timeout", func(l *Limits) *time.Duration { return &l.WriteTimeout }, false},
		{"idle-timeout", func(l *Limits) *time.Duration { return &l.IdleTimeout }, false},
		{"dial-timeout", func(l *Limits) *time.Duration { return &l.DialTimeout }, false},
		{"redial", func(l *Limits) *time.Duration { return &l.Redial }, false},
		{"connect-timeout", func(l *Limits) *time.Duration { return &l.ConnectTimeout }, false},
		{"upstream-timeout", func(l *Limits) *time.Duration { return &l.UpstreamTimeout }, false},
		{"retry-min", func(l *Limits) *time.Duration { return &l.RetryMin }, false},
		{"max-idle-time", func(l *Limits) *time.Duration { return &l.MaxIdleTime }, false},
		{"queue-time", func(l *Limits) *time.Duration { return &l.QueueTime }, false},
		{"hold", func(l *Limits) *time.Duration { return &l.Hold }, true},
	} {
		for value, fine := range map[time.Duration]bool{-1: false, 0: setting.zero, 1: true} {
			b := Default()
			*setting.of(&b.Limits) = value
			if err := b.Validate(); (err == nil) != fine || (err != nil && !strings.Contains(err.Error(), setting.name+": ")) {
				t.Errorf("%s of %d: %v", setting.name, value, err)
			}
		}
	}
	for _, setting := range []struct {
		name string
		of   func(*Limits) *int
		zero bool
	}{
		{"max-body", func(l *Limits) *int { return &l.MaxBody }, false},
		{"max-idle", func(l *Limits) *int { return &l.MaxIdle }, true},
		{"comet-max-conns", func(l *Limits) *int { return &l.Comet.MaxConns }, true},
		{"comet-max-held", func(l *Limits) *int { return &l.Comet.MaxHeld }, true},
		{"comet-max-waiting", func(l *Limits) *int { return &l.Comet.MaxWaiting }, true},
		{"comet-max-queue", func(l *Limits) *int { return &l.Comet.MaxQueue }, true},
	} {
		for value, fine := range map[int]bool{-1: false, 0: setting.zero, 1: true} {
			b := Default()
			*setting.of(&b.Limits) = value
			if err := b.Validate(); (err == nil) != fine || (err != nil && !strings.Contains(err.Error(), setting.name+": ")) {
				t.Errorf("%s of %d: %v", setting.name, value, err)
			}
		}
	}
	b := Default()
	b.Limits.RetryMax = b.Limits.RetryMin
	if b.Validate() != nil {
		t.Error("retry-max may be retry-min")
	}
	b.Limits.RetryMax--
	if b.Validate() == nil || !strings.Contains(b.Validate().Error(), "retry-max: ") {
		t.Error("retry-max may be below retry-min")
	}
}
