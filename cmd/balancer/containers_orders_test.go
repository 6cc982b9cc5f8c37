package main

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer"
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/cmd/balancer/internal/eventlog"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// newContainerFleet returns a balancer whose containers have been looked up already. Each comet is given as
// "NAME LABEL STATE", sorted by name, with the label - for none.
func newContainerFleet(t *testing.T, comets ...string) *demoFleet {
	var nodes []cluster.Node
	var states []string
	labels := map[string]label{}
	for _, comet := range comets {
		words := strings.Fields(comet)
		node := cluster.Node{Name: words[0], Tag: strings.Repeat(words[0][:1], 8), URL: fakeComet(t)}
		if words[2] == "down" {
			node.URL = muteServer(t)
		}
		if words[1] != "-" {
			labels[node.Name] = label{text: words[1], tag: node.Tag, until: time.Now().Add(time.Hour)}
		}
		nodes = append(nodes, node)
		states = append(states, words[2])
	}
	f := newDemoFleet(t, "", nodes...)
	f.containers.labels = labels
	f.awaitStates(t, states...)
	return f
}

func (f *demoFleet) labelled() []balancer.CometStatus {
	return f.containers.addLabels(f.balancer.Comets())
}

func TestOrdersAcceptTheLabelOfAContainer(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := newContainerFleet(t,
			"111111111111 comet-2 down", "222222222222 comet-2 healthy", "333333333333 web healthy", "444444444444 twin healthy",
			"555555555555 twin healthy", "666666666666 comet-3 down", "777777777777 22222222 healthy", "web - healthy")
		for input, want := range map[string]string{
			"comet-2":      "222222222222", // It has replaced the container that is down.
			"Comet-2":      "222222222222",
			"comet-3":      "666666666666",
			"111111111111": "111111111111",
			"web":          "web",
			"22222222":     "22222222", // The tag of a comet goes before a label.
		} {
			var got string
			name, err := giveOrder(f.balancer, f.labelled(), input, func(name string) error {
				got = name
				return nil
			})
			if got != want || name != want || err != nil {
				t.Errorf("%s: the order went to %q, and returned %q and %v; want %q", input, got, name, err, want)
			}
		}
		_, err := giveOrder(f.balancer, f.labelled(), "twin", f.balancer.Undrain)
		refuses(t, "twin", err, balancer.ErrNoSuchComet, "444444444444, 555555555555") // A label that two share is given to neither.
	})
}

func TestErrorsOfOrdersShowLabels(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := newContainerFleet(t, "111111111111 comet-1 healthy")
		drain := func(name string) error { return f.balancer.Drain(name, false) }
		_, err := giveOrder(f.balancer, f.labelled(), "comet-9", drain)
		refuses(t, "comet-9", err, balancer.ErrNoSuchComet, "known comets: comet-1")
		if _, err = giveOrder(f.balancer, f.labelled(), "comet-1", drain); !errors.Is(err, balancer.ErrLastComet) || !strings.HasPrefix(err.Error(), `drain "comet-1"`) {
			t.Errorf("got %v, want that comet-1 is the last comet", err)
		}
	})
}

func TestStatusShowsLabelsAndContainers(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := newContainerFleet(t, "111111111111 comet-10 healthy", "222222222222 comet-9 healthy", "333333333333 web healthy", "web - healthy")
		var out strings.Builder
		if err := printStatus(&out, f.labelled(), time.Now()); err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, line := range strings.Split(out.String(), "\n")[:5] {
			words := strings.Fields(line)
			got = append(got, words[0]+" "+words[len(words)-1])
		}
		want := []string{"COMET CONTAINER", "web -", "comet-9 222222222222", "comet-10 111111111111", "333333333333 333333333333"}
		if !slices.Equal(got, want) {
			t.Errorf("got the first and last columns %q, want %q", got, want)
		}
	})
}

func TestUndrainAndOverviewUseLabels(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := newContainerFleet(t, "111111111111 comet-1 healthy")
		request := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil)
		request.SetPathValue("name", "comet-1")
		response, err := drainActions(f.balancer, f.containers)["/comets/{name}/undrain"](request)
		if err != nil {
			t.Fatal(err)
		}
		overview := newObserver(f.balancer, f.containers, nil, eventlog.New(1)).buildOverview(nil)
		for route, comets := range map[string][]balancer.CometStatus{"undrain": response.([]balancer.CometStatus), "overview": overview.Comets} {
			if len(comets) != 1 || comets[0].Label != "comet-1" {
				t.Errorf("%s: got %+v, want one comet with the label comet-1", route, comets)
			}
		}
	})
}
