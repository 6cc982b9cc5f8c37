package oort_test

import (
	"context"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/cluster/oort"
	"github.com/halleycomet/halley/comet"
)

// BenchmarkJoin measures how long a comet takes to get ready beside one that observes 100,000 channels.
func BenchmarkJoin(b *testing.B) {
	for range b.N {
		b.StopTimer()
		established, stopEstablished := startOnLoopback(b)
		for i := range 100_000 {
			established.Interest(fmt.Sprint("/users/", i), true)
		}
		b.StartTimer()
		newcomer, stopNewcomer := startOnLoopback(b, established.URL())
		newcomer.WaitReady(b.Context())
		b.StopTimer()
		if peers := newcomer.Peers(); len(peers) != 1 || !peers[0].Member {
			b.Errorf("ready with the peers %+v, want one that has joined", peers)
		}
		stopNewcomer()
		stopEstablished()
	}
}

func startOnLoopback(b *testing.B, peers ...string) (cloud *oort.Cloud, stop func()) {
	b.Helper()
	ln, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	serverConfig := comet.DefaultConfig()
	serverConfig.Name = ln.Addr().String()
	server, err := comet.New(serverConfig)
	if err != nil {
		b.Fatal(err)
	}
	cfg := oort.DefaultConfig()
	cfg.URL = "http://" + ln.Addr().String() + "/cometd"
	cfg.Secret = "secret"
	cfg.Static = peers
	cfg.ConfirmTimeout = time.Minute
	cloud, err = oort.New(cfg, nil, server)
	if err != nil {
		b.Fatal(err)
	}
	server.SetCloud(cloud)
	ctx, cancel := context.WithCancel(b.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = server.Serve(ctx, ln) })
	running.Go(func() { _ = cloud.Run(ctx) })
	return cloud, func() {
		cancel()
		running.Wait()
	}
}
