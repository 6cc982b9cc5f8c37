//go:build e2e

package chaos

import (
	"slices"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/crowd/chaos"
)

func TestImitationsSendWhatTheLibrariesSend(t *testing.T) {
	t.Parallel()
	compareRequests(t, map[chaos.Like]string{chaos.LikeJavaScript: peer.JavaScript(), chaos.LikeFaye: "faye"})
}

func TestImitationSendsWhatTheJavaClientSends(t *testing.T) {
	t.Parallel()
	proc.Repeats(t, "TestImitationsSendWhatTheLibrariesSend")
	compareRequests(t, map[chaos.Like]string{chaos.LikeJava: "java-client"})
}

// compareRequests takes real clients and their imitations through a kill. All lose their connections, and continue at the
// surviving server. Those that began there keep their sessions, as they would with a shared store.
func compareRequests(t *testing.T, projects map[chaos.Like]string) {
	t.Helper()
	const holdSeconds = 300 // No timeout ends during the test.
	victim := peer.StartFayeServer(t, holdSeconds)
	survivor := peer.StartFayeServer(t, holdSeconds)
	type pair struct{ original, imitation *recorder }
	pairs := map[string]pair{}
	for like, project := range projects {
		host := peer.StartHost(t, project, "")
		for _, transport := range []string{"websocket", "long-polling"} {
			for fate, server := range map[string]*peer.Plain{"session lost": victim, "session kept": survivor} {
				p := pair{newRecorder(t, transport, server.URL, survivor.URL), newRecorder(t, transport, server.URL, survivor.URL)}
				pairs[string(like)+", "+transport+", "+fate] = p
				begin(t, p.imitation.url, "--like", string(like), "--transport", transport, "--channel", "/room",
					"--clients", "1", "--rooms", "1", "--rate", "2", "--duration", "5m").entered(t)
				original := host.Open(t, peer.Options{Project: project, URL: p.original.url, Transport: transport})
				original.Subscribe("/room")
				original.Subscribed(patience, 0, "/room")
			}
		}
	}
	for name, p := range pairs {
		p.original.await(t, name+": the original waits", func(s *recording) bool { return s.isWaiting })
		p.imitation.await(t, name+": the imitation waits", func(s *recording) bool { return s.isWaiting })
	}
	victim.Kill()
	victim.Wait(patience)
	for _, p := range pairs {
		p.original.failOver()
		p.imitation.failOver()
	}
	for name, p := range pairs {
		want := p.original.requestsUntilBack(t, name+": the original is back")
		got := p.imitation.requestsUntilBack(t, name+": the imitation is back")
		t.Logf("%s: %+v", name, want)
		if !slices.Equal(got, want) {
			t.Errorf("%s: the imitation sent\n%+v\nwant\n%+v", name, got, want)
		}
	}
}
