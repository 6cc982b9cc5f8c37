package node

import (
	"context"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const mountedURL = "http://127.0.0.1:8081/cometd"

func TestLinksTakeWhatClientsMayPublish(t *testing.T) {
	t.Parallel()
	server := comet.DefaultConfig()
	server.MaxMessageSize, server.MaxQueueBytes = 1<<28, 1<<28
	n, err := New(Config{URL: mountedURL, Secret: "s", Server: &server})
	if err != nil {
		t.Fatal(err)
	}
	if got := n.cfg.Links.MaxMessageSize; got <= int64(server.MaxMessageSize) {
		t.Errorf("links take %d bytes", got)
	}
}

// Once the links end, a client's messages would not reach the other comets. That holds also if there was no drain.
func TestClientsAreRefusedBeforeTheLinksEnd(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		n, err := New(Config{URL: mountedURL})
		if err != nil {
			t.Fatal(err)
		}
		answer := httptest.NewRecorder()
		n.cloudTasks = append(n.cloudTasks, task{"links", func(ctx context.Context) error {
			<-ctx.Done()
			const handshake = `[{"channel":"/meta/handshake","version":"1.0","supportedConnectionTypes":["long-polling"]}]`
			n.server.ServeHTTP(answer, httptest.NewRequest("POST", mountedURL, strings.NewReader(handshake)))
			return nil
		}})
		n.AddTask("failing", func(context.Context) error { return context.Canceled })
		if err := n.Run(testenv.Context(t)); err == nil || !strings.Contains(answer.Body.String(), `"403:`) {
			t.Errorf("Run returned %v, and a handshake got %s", err, answer.Body)
		}
	})
}
