package comet

import (
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/halleycomet/halley/internal/net/openfiles"
	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const (
	testFileLimit = 300
	fullReply     = `"halley.elsewhere":"full"`
)

// withFewFiles runs a test in a process of its own, which may open testFileLimit files.
func withFewFiles(t *testing.T, test func(t *testing.T)) {
	t.Parallel()
	testenv.NeedFiles(t)
	testenv.Alone(t, func(t *testing.T) {
		if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: testFileLimit, Max: testFileLimit}); err != nil {
			t.Fatal(err)
		}
		test(t)
	})
}

// openFilesUpTo opens files, as other parts of a program would, until n are in use or free is called.
func openFilesUpTo(t *testing.T, n int) (free func()) {
	t.Helper()
	var files []*os.File
	for openfiles.AtLeast() < n {
		file, err := os.Open(os.DevNull)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}
	return func() {
		for _, file := range files {
			file.Close()
		}
	}
}

func TestNearTheFileLimitOnlyNewSessionsAreRefused(t *testing.T) {
	withFewFiles(t, func(t *testing.T) {
		testenv.Run(t, func(t *testing.T) {
			f := start(t, nil)
			member, poller := f.ws().shake("/b"), f.connected()
			free := openFilesUpTo(t, filesForSessions(testFileLimit))

			mustHold(t, f.request("POST", "/cometd", handshakeBody).body, `"successful":false`, fullReply, `"reconnect":"handshake"`)
			refused, silent := f.ws(), f.ws()
			refused.say(handshakeBody)
			mustHold(t, refused.hear(), fullReply)
			began := time.Now()
			if code := refused.closed(); code != int(wsframe.TryLater) || time.Since(began) > 0 {
				t.Errorf("the refused socket was closed with %d after %v", code, time.Since(began))
			}
			if code := silent.closed(); code != int(wsframe.TryLater) {
				t.Errorf("the socket without a session was closed with %d", code)
			}
			synctest.Wait() // until the sweep has ended, and what it has closed is closed
			member.say(handshakeBody)
			mustHold(t, member.hear(), fullReply)
			synctest.Wait()
			publish(f, poller, "/b", 1)
			mustBe(t, member.hear(), `[{"channel":"/b","data":1}]`)

			free()
			f.ws().shake()
		})
	})
}

// The last files are kept for links, and a local session needs none.
func TestNearTheFileLimitLinksAndLocalSessionsAreAccepted(t *testing.T) {
	withFewFiles(t, func(t *testing.T) {
		testenv.Run(t, func(t *testing.T) {
			f, _ := startCloud(t, nil)
			defer openFilesUpTo(t, filesForSessions(testFileLimit))()
			mustHold(t, f.request("POST", "/cometd", handshakeBody).body, fullReply)
			mustHold(t, f.request("POST", "/cometd", peerHandshake).body, `"successful":true`)
			if err := f.NewLocalSession().Handshake(""); err != nil {
				t.Errorf("a local session was refused: %v", err)
			}
		})
	})
}

// A socket without a session is closed only while files are short, and only after it has had time for a handshake.
func TestSocketsWithoutASessionAreNotClosedEarly(t *testing.T) {
	withFewFiles(t, func(t *testing.T) {
		testenv.Run(t, func(t *testing.T) {
			f := start(t, nil)
			patient := f.ws()
			time.Sleep(2 * unusedAfter)
			patient.shake()

			free := openFilesUpTo(t, filesForSessions(testFileLimit))
			recent := f.ws()
			time.Sleep(unusedAfter * 3 / 4)
			free()
			recent.shake()
		})
	})
}

// Handshakes that share a connection need no file yet, but their polls will.
func TestEachSessionCountsAsAFile(t *testing.T) {
	withFewFiles(t, func(t *testing.T) {
		testenv.Run(t, func(t *testing.T) {
			f := start(t, nil)
			for range testFileLimit {
				f.request("POST", "/cometd", handshakeBody)
			}
			if got, want := f.Sessions(), testFileLimit-minSpareFiles; got != want {
				t.Errorf("%d sessions were accepted, want %d", got, want)
			}
		})
	})
}

func TestUnusedConnectionsGiveWayToNewSessions(t *testing.T) {
	testenv.NeedLinux(t, testenv.Epoll)
	withFewFiles(t, func(t *testing.T) {
		const unused = 10
		f := start(t, nil)
		f.waitRunning()
		for range unused {
			f.raw()
		}
		f.waitResting(unused)
		defer openFilesUpTo(t, filesForSessions(testFileLimit))()
		c, answers := f.raw()
		eventually(t, "a handshake that is accepted", func() bool {
			sendPost(c, handshakeBody)
			_, body := hear(t, answers)
			return strings.Contains(body, `"successful":true`)
		})
	})
}
