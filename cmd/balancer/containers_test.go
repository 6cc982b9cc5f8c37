package main

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer"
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
