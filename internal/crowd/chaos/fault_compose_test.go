package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/crowd/crowdtest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// docker answers docker's commands as a machine with some containers does.
type docker struct {
	running map[string]string // container to project/service
	said    []string
	fails   []string // the first words of what does not work
}

func (d *docker) run(_ context.Context, args ...string) (string, error) {
	line := strings.Join(args, " ")
	if slices.Contains(d.fails, args[0]) {
		return "", errors.New("it does not work")
	}
	switch {
	case args[0] == "ps":
		var b strings.Builder
		for name, of := range d.running {
			fmt.Fprintf(&b, "%s %s False\n", of, name)
		}
		return b.String() + "a/comet a_comet_run_1 True\n", nil
	case args[0] == "inspect":
		return `{"a_out":{"IPAMConfig":{"IPv4Address":"10.1.1.1"}},"a_cloud":{"IPAMConfig":null,"Links":null,"Aliases":["comet","c1"]}}`, nil
	}
	d.said = append(d.said, line)
	return "", nil
}

func TestCompose(t *testing.T) {
	for action, want := range map[ContainerAction][]string{
		Kill:  {"kill a-comet-1", "start a-comet-1"},
		Stop:  {"stop a-comet-1", "start a-comet-1"},
		Pause: {"pause a-comet-1", "unpause a-comet-1"},
		Disconnect: {"network disconnect a_cloud a-comet-1", "network disconnect a_out a-comet-1",
			"network connect --alias comet --alias c1 a_cloud a-comet-1", "network connect --ip 10.1.1.1 a_out a-comet-1"},
	} {
		d := &docker{running: map[string]string{"a-comet-1": "a/comet"}}
		c := &Compose{Service: "comet", Actions: []ContainerAction{action}, Docker: d.run}
		c.Seed(1)
		begun := ""
		if err := c.Do(t.Context(), func(what string) { begun = what }); err != nil || !slices.Equal(d.said, want) || begun != string(action)+" a-comet-1" {
			t.Errorf("%s: %q, %q, %v", action, begun, d.said, err)
		}
	}
}

// When the run ends, a fault in progress is undone at once.
func TestComposeBringsBackAtTheEnd(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	d := &docker{running: map[string]string{"a-comet-1": "a/comet"}}
	c := &Compose{Service: "comet", Actions: []ContainerAction{Kill}, Docker: d.run, Outage: time.Hour}
	c.Seed(1)
	if err := c.Do(ctx, func(string) { cancel() }); err != nil || !slices.Equal(d.said, []string{"kill a-comet-1", "start a-comet-1"}) {
		t.Errorf("%q, %v", d.said, err)
	}
}

func TestComposeDrawsBySeed(t *testing.T) {
	draw := func(seed uint64) (all []string) {
		d := &docker{running: map[string]string{"a-comet-1": "a/comet", "a-comet-2": "a/comet", "a-comet-3": "a/comet"}}
		c := &Compose{Service: "comet", Docker: d.run}
		c.Seed(seed)
		for range 20 {
			if err := c.Do(t.Context(), func(what string) { all = append(all, what) }); err != nil {
				t.Fatal(err)
			}
		}
		return all
	}
	first := draw(7)
	if again := draw(7); !slices.Equal(first, again) {
		t.Errorf("%q\n%q", first, again)
	}
	if slices.Equal(first, draw(8)) {
		t.Error("two seeds draw the same")
	}
	before, deeds := "", map[string]int{}
	for i, what := range first {
		action, name, _ := strings.Cut(what, " ")
		deeds[action]++
		if deeds[action] != i/4+1 {
			t.Errorf("%q: %s comes again before all others", first[:i+1], action)
		}
		if name == before {
			t.Errorf("%q: %s twice in a row", first[:i+1], name)
		}
		before = name
	}
}

// Faults that overlap have a container each.
func TestComposeLeavesAloneWhatIsAway(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	d := &docker{running: map[string]string{"a-comet-1": "a/comet", "a-comet-2": "a/comet"}}
	c := &Compose{Service: "comet", Actions: []ContainerAction{Disconnect}, Docker: d.run, Outage: time.Hour}
	c.Seed(1)
	first, second := "", ""
	err := c.Do(ctx, func(what string) {
		first = what
		inner := c.Do(ctx, func(what string) {
			second = what
			if err := c.Do(ctx, func(string) {}); !errors.Is(err, ErrNoContainer) {
				t.Error(err)
			}
			cancel()
		})
		if inner != nil {
			t.Error(inner)
		}
	})
	if err != nil || first == second || second == "" {
		t.Errorf("%q, %q, %v", first, second, err)
	}
}

func TestComposeSaysWhatIsWrong(t *testing.T) {
	one := map[string]string{"a-comet-1": "a/comet", "a-balancer-1": "a/balancer"}
	two := map[string]string{"a-comet-1": "a/comet", "b-comet-1": "b/comet"}
	for name, c := range map[string]struct {
		docker  docker
		service string
		want    string
	}{
		"nothing runs":          {docker{}, "comet", "service comet: no running containers, and none in any other service; start them with docker compose up -d"},
		"another service":       {docker{running: one}, "comets", "service comets: no running containers; the running services are a/balancer, a/comet"},
		"another project":       {docker{running: one}, "b/comet", "service b/comet: no running containers; the running services are a/balancer, a/comet"},
		"several projects":      {docker{running: two}, "comet", "service comet: several projects have this service; write, for example, a/comet"},
		"one is named":          {docker{running: two}, "b/comet", "<nil>"},
		"no docker":             {docker{fails: []string{"ps"}}, "comet", "it does not work"},
		"it does not die":       {docker{fails: []string{"kill"}, running: one}, "comet", "it does not work"},
		"it does not come back": {docker{fails: []string{"start"}, running: one}, "comet", "a-comet-1 may still be down: it does not work"},
		"neither":               {docker{fails: []string{"kill", "start"}, running: one}, "comet", "it does not work; a-comet-1 may still be down: it does not work"},
	} {
		compose := &Compose{Service: c.service, Actions: []ContainerAction{Kill}, Docker: c.docker.run}
		compose.Seed(1)
		if got := fmt.Sprint(compose.Do(t.Context(), func(string) {})); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

// A second project that starts during a run is left alone.
func TestComposeStaysWithItsProject(t *testing.T) {
	d := &docker{running: map[string]string{"b-comet-1": "b/comet"}}
	c := &Compose{Service: "comet", Actions: []ContainerAction{Kill}, Docker: d.run}
	c.Seed(1)
	if err := c.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	d.running["a-comet-1"] = "a/comet"
	if err := c.Do(t.Context(), func(string) {}); err != nil || !slices.Equal(d.said, []string{"kill b-comet-1", "start b-comet-1"}) {
		t.Errorf("%q, %v", d.said, err)
	}
}

// An unknown service is reported before the run starts.
func TestComposeIsAskedFirst(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		f := crowdtest.New(t)
		cfg := quickConfig(f.URL)
		cfg.Plan = []Planned{{Act: &Compose{Service: "comet", Docker: (&docker{}).run}}}
		if _, err := Run(testenv.Context(t), cfg); !errors.Is(err, ErrNoContainer) {
			t.Error(err)
		}
	})
}
