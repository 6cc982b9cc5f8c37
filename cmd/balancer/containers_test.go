package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer"
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/cmd/balancer/internal/eventlog"
	"github.com/halleycomet/halley/internal/test/dnstest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestContainerName(t *testing.T) {
	for host, want := range map[string]string{
		"halley-comet-1.halley_cloud.": "comet-1", "halley_comet_12.halley_cloud": "comet_12", "a_b_comet_1.a_b_cloud": "comet_1",
		"comet.bridge": "comet", "host.lan.example": "host", "halley.halley_cloud": "halley", "x": "x",
	} {
		if got := containerName(host); got != want {
			t.Errorf("%s: %s, want %s", host, got, want)
		}
	}
}

// resolveBy has this process ask a name server of the test.
func resolveBy(t *testing.T, names *dnstest.Server) {
	t.Helper()
	of := net.DefaultResolver
	t.Cleanup(func() { net.DefaultResolver = of })
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, network, names.Addr)
	}}
}

// displayName returns the name under which a comet is shown.
func (c *containerNames) displayName(s *balancer.CometStatus) string {
	return c.addLabels([]balancer.CometStatus{*s})[0].Called()
}

// A comet in a container is shown under the name from Docker's DNS, which is looked up once. Others keep their names.
func TestDisplayName(t *testing.T) {
	names := dnstest.NewServer(t)
	names.SetZone(t, "7.2.0.192.in-addr.arpa. 60 IN PTR halley-comet-1.halley_cloud.")
	resolveBy(t, names)
	const url = "http://192.0.2.7:8080/cometd" // is asked for, and not called
	container := balancer.CometStatus{Name: "0123456789ab", URL: url}
	var c *containerNames
	await(t, "the container has its name", func() bool { // a busy machine may give up the first time
		c = &containerNames{}
		return c.displayName(&container) == "comet-1"
	})
	names.FailAll()
	for _, s := range []struct {
		comet balancer.CometStatus
		want  string
	}{
		{container, "comet-1"},
		{balancer.CometStatus{Name: "comet-number", URL: url}, "comet-number"},
		{balancer.CometStatus{Name: "cafe", URL: url}, "cafe"},
		{balancer.CometStatus{Name: url, Label: "java-1", URL: url}, "java-1"},
		{balancer.CometStatus{Name: "ba9876543210", URL: "http://192.0.2.8/cometd"}, "ba9876543210"},
	} {
		if got := c.displayName(&s.comet); got != s.want {
			t.Errorf("%+v: %s, want %s", s.comet, got, s.want)
		}
	}
	for i := range maxLabels {
		c.labels[strconv.Itoa(i)] = label{}
	}
	c.displayName(&balancer.CometStatus{Name: "ba9876543219", URL: "http://192.0.2.9/cometd"})
	if n := len(c.labels); n > maxLabels {
		t.Errorf("%d names are remembered", n)
	}
}

// A container that comes back may have the address that another one had. Each keeps its name, also while it is down.
func TestContainersThatChangeTheirAddresses(t *testing.T) {
	names := dnstest.NewServer(t)
	names.SetZone(t, "1.2.0.192.in-addr.arpa. 60 IN PTR halley-comet-1.halley_cloud.", "2.2.0.192.in-addr.arpa. 60 IN PTR halley-comet-2.halley_cloud.")
	resolveBy(t, names)
	var c *containerNames
	one := balancer.CometStatus{Name: "111111111111", Tag: "a", URL: "http://192.0.2.1:8080/cometd"}
	two := balancer.CometStatus{Name: "222222222222", Tag: "b", URL: "http://192.0.2.2:8080/cometd"}
	named := func() bool { return c.displayName(&one) == "comet-1" && c.displayName(&two) == "comet-2" }
	await(t, "both have their names", func() bool { // a busy machine may give up the first time
		c = &containerNames{}
		return named()
	})

	names.SetZone(t, "1.2.0.192.in-addr.arpa. 60 IN PTR halley-comet-2.halley_cloud.", "2.2.0.192.in-addr.arpa. 60 IN PTR halley-comet-1.halley_cloud.")
	one.State = balancer.Down.String()
	two.Tag, two.URL = "d", "http://192.0.2.1:8080/cometd"
	if !named() {
		t.Errorf("one has come back, at the address of the other: %+v", c.labels)
	}
	one.State, one.Tag, one.URL = "", "c", "http://192.0.2.2:8080/cometd"
	if !named() {
		t.Errorf("both have come back: %+v", c.labels)
	}
}

// The admin listener must answer within adminTimeout, however many containers there are.
func TestLookupsWaitTogetherForANameServerThatHangs(t *testing.T) {
	former := net.DefaultResolver
	defer func() { net.DefaultResolver = former }()
	testenv.Run(t, func(t *testing.T) {
		net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}}
		var comets []balancer.CometStatus
		for i := range 100 {
			comets = append(comets, balancer.CometStatus{Name: fmt.Sprintf("%012x", i), URL: fmt.Sprint("http://192.0.2.", i+1)})
		}
		var c containerNames
		began := time.Now()
		c.addLabels(comets)
		c.addLabels(comets)
		if took := time.Since(began); took != lookupTimeout {
			t.Errorf("two lists took %v, want %v", took, lookupTimeout)
		}
	})
}

// HALLEY_ADMIN is both the balancer's listen address and the address that its commands dial.
func TestDialAddr(t *testing.T) {
	for addr, want := range map[string]string{
		"0.0.0.0:9090": "127.0.0.1:9090", "[::]:9090": "127.0.0.1:9090", ":9090": "127.0.0.1:9090",
		"10.0.0.1:9090": "10.0.0.1:9090", "balancer:9090": "balancer:9090",
	} {
		if got := dialAddr(addr); got != want {
			t.Errorf("%s: %s, want %s", addr, got, want)
		}
	}
}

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
