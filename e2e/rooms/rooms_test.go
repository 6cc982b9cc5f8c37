//go:build e2e && unix

// Package rooms starts examples/rooms as its README says, and uses it in Chromium. It does the same with a Flask backend.
package rooms

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const (
	apiToken = "0123456789abcdef0123456789abcdef"
	secret   = "the key with which comets sign it"
)

func TestMain(m *testing.M) { proc.MainWithSlots(m) }

// What the users do and must see is in testdata/clients/browser/rooms.
func TestRooms(t *testing.T) {
	proc.Slow(t)
	_, err := exec.LookPath("python3")
	testenv.Lacks(t, "python", err)
	peer.Need(t, "browser")
	port, temp := testenv.Port(t), t.TempDir()
	example := start(t, port, temp)

	t.Run("signatures", func(t *testing.T) { checkSignatures(t, "http://127.0.0.1:"+port+"/halley") })

	browser := peer.UseRooms(t, func(step string) { t.Log(step) }, example.Log(), apiToken, os.Getenv("HALLEY_SCREENSHOTS"))
	if status := browser.Wait(10 * proc.Patience); status != 0 {
		t.Errorf("the browser's script has failed with status %d", status)
	}

	t.Run("a killed backend returns", func(t *testing.T) { killBackend(t, example, "http://127.0.0.1:"+port+"/session") })

	// Wait returns when nobody has the example's output open any more, and all its processes inherit that.
	example.Signal(syscall.SIGINT)
	if status := example.Wait(proc.Patience); status != 0 {
		t.Errorf("status %d after Ctrl-C", status)
	}
	if left, err := filepath.Glob(filepath.Join(temp, "rooms-*")); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
	if strings.Contains(example.Log(), "Traceback") {
		t.Error("Python has printed an exception")
	}
}

// The page keeps unsent lines and says that the history is loading while the store hangs. Only a thorough run waits for timeouts.
func TestRoomsWithAFrozenStore(t *testing.T) {
	t.Parallel()
	_, err := exec.LookPath("python3")
	testenv.Lacks(t, "python", err)
	peer.Need(t, "browser")
	example := start(t, testenv.Port(t), t.TempDir())

	args := []string{example.Log(), apiToken, os.Getenv("HALLEY_SCREENSHOTS"), strconv.FormatBool(testenv.Thorough())}
	if status := peer.FreezeRooms(t, func(step string) { t.Log(step) }, args...).Wait(10 * proc.Patience); status != 0 {
		t.Errorf("the browser's script has failed with status %d", status)
	}
}

// start returns when the example says that it is ready. It keeps its data below temp.
func start(t *testing.T, port, temp string) *proc.Process {
	t.Helper()
	root, err := proc.Root()
	if err != nil {
		t.Fatal(err)
	}
	proc.Program(t, "comet")
	example := proc.Start(t, proc.Spec{
		Name: "run.py", Path: "python3", Dir: root,
		Args: []string{
			"examples/rooms/run.py", "--port", port, "--store-port", testenv.Port(t), "--bin", filepath.Dir(proc.Program(t, "balancer")),
		},
		Env: []string{
			"TMPDIR=" + temp, "HALLEY_API_TOKEN=" + apiToken,
			"HALLEY_BACKEND_SECRET=whsec_" + base64.StdEncoding.EncodeToString([]byte(secret)),
		},
	})
	t.Cleanup(func() { example.Stop(proc.Patience) }) // a kill would leave its processes running
	proc.Until(t, 4*proc.Patience, "the example is ready", func() error {
		if example.Ended() {
			t.Fatal("the example has ended")
		}
		if !strings.Contains(example.Log(), "Ctrl-C") {
			return errors.New("not yet")
		}
		return nil
	})
	if data, _ := filepath.Glob(filepath.Join(temp, "rooms-*")); len(data) != 1 {
		t.Fatalf("its data is not where this test looks: %v", data)
	}
	return example
}

// checkSignatures sees that the backend answers only what a comet has signed just now.
func checkSignatures(t *testing.T, url string) {
	const question = `{"type":"subscribe","data":{"user":"ann","channel":"/rooms/staff"}}`
	sign := func(key, body string, at int64) string {
		mac := hmac.New(sha256.New, []byte(key))
		fmt.Fprintf(mac, "msg_1.%d.%s", at, body)
		return "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
	}
	now := time.Now().Unix()
	for _, c := range []struct {
		name, signature string
		at              int64
		answered        bool
	}{
		{"right", sign(secret, question, now), now, true},
		{"second of two", sign("old", question, now) + " " + sign(secret, question, now), now, true},
		{"none", "", now, false},
		{"not ASCII", "v1,é", now, false},
		{"another key", sign("other", question, now), now, false},
		{"another body", sign(secret, "{}", now), now, false},
		{"another time", sign(secret, question, now-1), now, false},
		{"old", sign(secret, question, now-3600), now - 3600, false},
		{"from the future", sign(secret, question, now+3600), now + 3600, false},
	} {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader(question))
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set("Webhook-Id", "msg_1")
		request.Header.Set("Webhook-Timestamp", strconv.FormatInt(c.at, 10))
		request.Header.Set("Webhook-Signature", c.signature)
		answer, err := (&http.Client{Timeout: proc.Patience}).Do(request)
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		answer.Body.Close()
		if (answer.StatusCode == http.StatusOK) != c.answered {
			t.Errorf("%s: status %d", c.name, answer.StatusCode)
		}
	}
}

func killBackend(t *testing.T, example *proc.Process, url string) {
	var pid int
	_, command, _ := strings.Cut(example.Log(), "kill -STOP ")
	if _, err := fmt.Sscan(command, &pid); err != nil {
		t.Fatal(err)
	}
	backend, err := os.FindProcess(pid)
	if err != nil {
		t.Fatal(err)
	}
	if err := backend.Kill(); err != nil {
		t.Fatal(err)
	}
	proc.Until(t, proc.Patience, "another backend serves", func() error {
		if !strings.Contains(example.Log(), "The backend is now process") {
			return errors.New("not started")
		}
		answer, err := (&http.Client{Timeout: proc.Patience}).Get(url)
		if err != nil {
			return err
		}
		return answer.Body.Close()
	})
}
