//go:build e2e

package relay

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

// uploadShape decides which part of the balancer forwards an upload: an event loop collects the first two, and the others are streamed.
type uploadShape struct {
	name      string
	body      string
	isChunked bool
}

var uploadShapes = []uploadShape{
	{"20 KB", upload[:20_000], false}, {"200 KB", upload[:200_000], false}, {"500 KB", upload, false}, {"chunks", upload[:100_000], true},
}

// On a connection that was used before, an upload waits for 100 Continue, which each server sends at a moment of its own.
func TestUploadsOnUsedConnections(t *testing.T) {
	proc.Slow(t)
	statuses := map[string]int{"/upload": http.StatusOK, "/late": http.StatusOK, "/confirm": http.StatusAccepted, "/refuse": http.StatusForbidden}
	for _, name := range []string{jetty, tomcat, node, nginx, apache, gunicorn} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startServer(t, name)
			group := proc.NewGroup(t, len(statuses))
			defer group.Wait()
			for path, status := range statuses {
				for _, shape := range uploadShapes {
					group.Run(path[1:]+"/"+shape.name, func(t *testing.T) { tryUpload(t, s, shape, path, status) })
				}
			}
		})
	}
}

// tryUpload has a balancer of its own, because a balancer remembers how its server has reacted.
func tryUpload(t *testing.T, s *server, shape uploadShape, path string, status int) {
	flags := slices.Concat([]string{"--check", "http"}, cloud.NoChecks, liftedTimeouts)
	balancer := cloud.New(t).StaticBalancer("balancer", []string{"http://" + s.listeners[0].Addr}, flags...)
	user := &http.Client{Transport: &http.Transport{}, Timeout: proc.Patience}
	defer user.CloseIdleConnections()
	post := func(path string, status int) {
		t.Helper()
		id := fmt.Sprint(lastID.Add(1))
		r, err := http.NewRequest(http.MethodPost, "http://"+balancer.Listen+path, strings.NewReader(shape.body))
		must(t, err)
		r.Header.Set("X-Exchange", id)
		if shape.isChunked {
			r.ContentLength = -1
		}
		res, err := user.Do(r)
		must(t, err)
		defer res.Body.Close()
		body, err := io.ReadAll(res.Body)
		want := receipt{head: "POST " + path}
		isAccepted := status != http.StatusForbidden
		if isAccepted {
			want.body = describe(shape.body)
		}
		if res.StatusCode != status || err != nil || (isAccepted && string(body) != "ok") {
			t.Fatalf("%s: got %s with %.100q (error: %v), want the status %d", path, res.Status, body, err, status)
		}
		if got := s.await(id, want); got != want {
			t.Fatalf("%s: the application got %+v, want %+v", path, got, want)
		}
	}
	post("/before", http.StatusOK)
	post(path, status)
	post("/after", http.StatusOK) // It would meet whatever the server has left unread.
}
