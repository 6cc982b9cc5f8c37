//go:build e2e

package java

import (
	"fmt"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

// Jetty's client keeps its compression context although it is told not to, so its later messages could not be read.
func TestClientThatAsksForCompression(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*testing.T) (url string){
		"at a comet": func(t *testing.T) string { return cloud.New(t).Comets(1)[0].URL() },
		"through the balancer to CometD": func(t *testing.T) string {
			server := peer.StartServer(t, peer.JavaServer, "cometd", "127.0.0.1:0")
			server.WarmUp()
			return cloud.New(t).StaticBalancer("balancer", []string{server.URL}).URL()
		},
	} {
		t.Run(name, func(t *testing.T) {
			client := peer.Start(t, peer.Options{Project: "java-client", Transport: peer.WebSocket, Deflate: true, URL: start(t)})
			client.Subscribe("/chat")
			client.Subscribed(proc.Patience, 0, "/chat")
			for n := range 5 {
				data := fmt.Sprintf(`"hello %d"`, n)
				client.Publish("/chat", data, data)
				client.Message(proc.Patience, 0, "/chat", data)
			}
			if handshakes, breaks := client.Times("handshake"), client.Times("broken"); handshakes != 1 || breaks != 0 {
				t.Errorf("got %d handshakes and %d broken connections, want 1 and 0", handshakes, breaks)
			}
		})
	}
}
