package chaos

import (
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/crowd"
)

func TestValidateReportsAll(t *testing.T) {
	c := DefaultConfig()
	if err := c.Validate(); err != nil {
		t.Fatal(err)
	}
	c = Config{Rate: -1, Size: 1, Ramp: -1, Settle: -1, Grace: -1, Addresses: -1}
	err := c.Validate()
	for _, setting := range []string{"transport", "like", "cookies", "ack", "clients", "addresses", "rooms", "publishers", "rate", "size", "ramp", "duration", "late", "settle", "grace"} {
		if err == nil || !strings.Contains("\n"+err.Error(), "\n"+setting+": ") {
			t.Errorf("no word of %s in\n%v", setting, err)
		}
	}
}

func TestWhatTakesTooMuchMemory(t *testing.T) {
	for want, change := range map[string]func(*Config){
		"rate: 10000 per second for 2h0m0s would be more than": func(c *Config) { c.Rate, c.Duration = 10_000, 2*time.Hour },
		"duration: 2h0m0s would include 7200 faults": func(c *Config) {
			c.Duration, c.Plan = 2*time.Hour, []Planned{{At: time.Second, Every: time.Second, Act: Command("x")}}
		},
	} {
		c := DefaultConfig()
		change(&c)
		if err := c.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

// Every kind of client is there, in every room.
func TestKinds(t *testing.T) {
	c := DefaultConfig()
	c.Like, c.Cookies, c.Ack = MixedLike, Half, Half
	all := c.clientKinds()
	seen := map[Kind]bool{}
	for _, k := range all {
		seen[k] = true
	}
	if len(all) != 24 || len(seen) != 24 || !seen[Kind{Transport: crowd.WebSocket, Like: LikeFaye}] {
		t.Errorf("%d kinds, %d of them different", len(all), len(seen))
	}
}

// Each room has one publisher, and no publisher is without a room, nor a room without clients.
func TestEachRoomHasAPublisher(t *testing.T) {
	for _, c := range []struct{ clients, rooms, publishers, wantRooms, wantPublishers int }{{100, 10, 3, 10, 3}, {100, 4, 10, 4, 4}, {2, 10, 10, 2, 2}} {
		cfg := quickConfig("http://127.0.0.1/")
		cfg.Clients, cfg.Rooms, cfg.Publishers = c.clients, c.rooms, c.publishers
		r, err := newRun(t.Context(), t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		spoken := map[*room]int{}
		for _, p := range r.publishers {
			if len(p.rooms) == 0 {
				t.Errorf("%+v: one publishes nowhere", c)
			}
			for _, to := range p.rooms {
				spoken[to]++
			}
		}
		if len(r.rooms) != c.wantRooms || len(r.publishers) != c.wantPublishers || len(spoken) != c.wantRooms {
			t.Errorf("%+v: %d rooms, %d publishers in %d of them", c, len(r.rooms), len(r.publishers), len(spoken))
		}
		for _, n := range spoken {
			if n != 1 {
				t.Errorf("%+v: %d publishers in one room", c, n)
			}
		}
	}
}

// Each limit is allowed itself, and the next value is reported.
func TestLimits(t *testing.T) {
	at := func(c *Config, d time.Duration) { c.Plan = []Planned{{At: d, Act: Command("x")}} }
	for name, c := range map[string]struct {
		good, bad func(*Config)
		want      string
	}{
		"size":      {func(c *Config) { c.Size = 64 }, func(c *Config) { c.Size = 63 }, "size: 63 is not between 64 and"},
		"clients":   {func(c *Config) { c.Clients = 1 }, func(c *Config) { c.Clients = 0 }, "clients: 0 is not between 1 and"},
		"duration":  {func(c *Config) { c.Duration = 24 * time.Hour }, func(c *Config) { c.Duration = 25 * time.Hour }, "duration: 25h0m0s is not between 100ms and 24h"},
		"a fault":   {func(c *Config) { at(c, time.Minute-1) }, func(c *Config) { at(c, time.Minute) }, `duration: "x" would happen after 1m0s, but the run ends after 1m0s`},
		"no time":   {func(c *Config) { at(c, 0) }, func(c *Config) { at(c, -1) }, `duration: "x" would happen after -1ns, but the run ends after 1m0s`},
		"rate":      {func(c *Config) { c.Rate = 0.1 }, func(c *Config) { c.Rate = 0 }, "rate: 0 is out of range"},
		"transport": {func(c *Config) { c.Transport = "long-polling" }, func(c *Config) { c.Transport = "callback-polling" }, `transport: "callback-polling" is not one of`},
	} {
		cfg := DefaultConfig()
		c.good(&cfg)
		if cfg.Validate() != nil {
			t.Errorf("%s: %v", name, cfg.Validate())
		}
		c.bad(&cfg)
		if cfg.Validate() == nil || !strings.HasPrefix(cfg.Validate().Error(), c.want) {
			t.Errorf("%s: %v, want %s", name, cfg.Validate(), c.want)
		}
	}
}
