package client

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/net/wsframe"
)

// connected returns a client with a session over loopback, and the server's end of its WebSocket.
func connected(b *testing.B, onMessage func(*bayeux.Message)) (*Client, net.Conn) {
	b.Helper()
	f := &fake{}
	server := httptest.NewServer(f)
	b.Cleanup(server.Close)
	cfg := DefaultConfig(server.URL)
	up := make(chan struct{})
	cfg.OnConnect, cfg.OnMessage = sync.OnceFunc(func() { close(up) }), onMessage
	c, err := New(cfg)
	if err != nil {
		b.Fatal(err)
	}
	ctx, cancel := context.WithCancel(b.Context())
	var running sync.WaitGroup
	running.Go(func() { c.Run(ctx) })
	b.Cleanup(func() { cancel(); running.Wait() })
	<-up
	f.mu.Lock()
	defer f.mu.Unlock()
	return c, f.sockets[0].NetConn()
}

// BenchmarkLinkReceives measures the usual work of a link between comets. One operation is 32 frames.
func BenchmarkLinkReceives(b *testing.B) {
	const frames = 32
	for _, c := range []struct{ messages, size int }{{1, 100}, {20, 100}, {1, 50_000}} {
		b.Run(fmt.Sprintf("%dx%dB", c.messages, c.size), func(b *testing.B) {
			message := `,{"channel":"/a","data":"` + strings.Repeat("x", c.size) + `"}`
			batch := "[" + strings.Repeat(message, c.messages)[1:] + "]"
			burst := bytes.Repeat(wsframe.AppendFrame(nil, wsframe.Fin|wsframe.OpText, []byte(batch)), frames)
			received, all := 0, make(chan struct{}, 1)
			_, server := connected(b, func(*bayeux.Message) {
				received++
				if received%(frames*c.messages) == 0 {
					all <- struct{}{}
				}
			})
			b.ReportAllocs()
			for b.Loop() {
				if _, err := server.Write(burst); err != nil {
					b.Fatal(err)
				}
				<-all
			}
		})
	}
}

// BenchmarkLinkSubscribes measures a request and its reply, with the scripted server's share.
func BenchmarkLinkSubscribes(b *testing.B) {
	c, _ := connected(b, nil)
	b.ReportAllocs()
	for b.Loop() {
		if err := c.Subscribe(b.Context(), "/a"); err != nil {
			b.Fatal(err)
		}
	}
}
