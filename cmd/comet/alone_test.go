package main

import (
	"net/http"
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestFirstCometIsReadyButAlone(t *testing.T) {
	t.Parallel()
	gossip := testenv.Addr(t)
	first := lone(t, "--name", "a", "--admin", "127.0.0.1:0", "--gossip", gossip, "--join", gossip)
	first.says(first.stderr, "alone: the join list leads only to this node")
	first.until("ready but alone", func() bool {
		status, body := first.get("/readyz")
		return status == http.StatusOK && strings.HasPrefix(body, "ready, but alone")
	})
	lone(t, "--name", "b", "--gossip", "127.0.0.1:0", "--join", gossip)
	first.until("company", func() bool { _, body := first.get("/readyz"); return body == "ready\n" })
}

func TestIsolatedCometIsReadyAndWarns(t *testing.T) {
	t.Parallel()
	server := lone(t, "--admin", "127.0.0.1:0", "--oort", "http://"+testenv.Addr(t)+"/cometd")
	server.until("isolation", func() bool { return server.metric("halley_oort_isolated") == "1" })
	status, body := server.get("/readyz")
	if status != http.StatusOK || body != "ready; warning: linked with none of its oort servers (no connection)\n" {
		t.Errorf("%d %s", status, body)
	}
}
