//go:build e2e

package deploy

import (
	"crypto/rand"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// install copies the units into a directory, which also takes the place of those that they name.
func install(t *testing.T) (units []string) {
	dir := t.TempDir()
	paths := strings.NewReplacer("/usr/local/bin/balancer", proc.Program(t, "balancer"), "/usr/local/bin/comet", proc.Program(t, "comet"),
		"/etc/halley", dir, "/var/lib/halley", dir)
	shipped, _ := filepath.Glob(folder + "systemd/*")
	for _, path := range shipped {
		units = append(units, write(t, dir, filepath.Base(path), paths.Replace(read(t, path))))
	}
	if len(units) < 4 {
		t.Fatalf("only the units %v", units)
	}
	return units
}

func TestUnitsAreValid(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "systemd")
	// A misspelt key is only a warning. Those about the machine's own units are not ours.
	if out := run(t, append([]string{"systemd-analyze", "verify"}, install(t)...)...); strings.Contains(out, "halley-") {
		t.Error(out)
	}
}

// service is the process of a unit, for which the test stands in for systemd.
type service struct {
	*proc.Process
	t      *testing.T
	socket *net.UnixConn // NOTIFY_SOCKET
	heard  string
}

// unit is the path of an installed service.
type unit string

func installUnit(t *testing.T, part, settings string) unit {
	dir := filepath.Dir(install(t)[0])
	write(t, dir, part+".yaml", settings)
	return unit(filepath.Join(dir, "halley-"+part+".service"))
}

// value returns the last value of a key.
func (u unit) value(t *testing.T, key string) string {
	t.Helper()
	all := regexp.MustCompile(`(?m)^`+key+`=(.*)`).FindAllStringSubmatch(read(t, string(u)), -1)
	if all == nil {
		t.Fatalf("%s has no %s", u, key)
	}
	return all[len(all)-1][1]
}

// start runs ExecStart, with the socket for clients if there is one.
func (u unit) start(t *testing.T, socket *os.File, env ...string) *service {
	if got := u.value(t, "Type"); got != "notify" {
		t.Errorf("Type=%s", got)
	}
	notify, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socketPath(t)})
	must(t, err)
	t.Cleanup(func() { notify.Close() })
	spec := proc.Spec{
		Name: filepath.Base(string(u)), Path: "sh",
		Args: []string{"-c", "ulimit -c " + u.value(t, "LimitCORE") + "; export LISTEN_PID=$$; exec " + u.value(t, "ExecStart")},
		Env:  append(env, u.value(t, "Environment"), "NOTIFY_SOCKET="+notify.LocalAddr().String()),
	}
	if socket != nil {
		spec.Files, spec.Env = []*os.File{socket}, append(spec.Env, "LISTEN_FDS=1")
	}
	return &service{Process: proc.Start(t, spec), t: t, socket: notify}
}

// socketPath is shorter than one in t.TempDir, which may exceed the limit for sockets.
func socketPath(t *testing.T) string {
	path := filepath.Join(os.TempDir(), rand.Text())
	t.Cleanup(func() { os.Remove(path) })
	return path
}

// await returns the next notification that has a text.
func (s *service) await(text string) string {
	s.t.Helper()
	must(s.t, s.socket.SetReadDeadline(time.Now().Add(3*proc.Patience)))
	for buf := make([]byte, 4096); ; {
		n, err := s.socket.Read(buf)
		if err != nil {
			s.t.Fatalf("%s: no %s after %q: %v", s.Name, text, s.heard, err)
		}
		s.heard += string(buf[:n]) + "\n"
		if strings.Contains(string(buf[:n]), text) {
			return string(buf[:n])
		}
	}
}

// wantExit waits for the process to end with a status, without ever having sent a text.
func (s *service) wantExit(status, unsent string) {
	s.t.Helper()
	got := strconv.Itoa(s.Wait(proc.Patience))
	_, err := s.socket.WriteTo([]byte("END"), s.socket.LocalAddr())
	must(s.t, err)
	s.await("END")
	if got != status || strings.Contains(s.heard, unsent) {
		s.t.Errorf("%s: status %s after %q, want %s and no %s", s.Name, got, s.heard, status, unsent)
	}
}

func activatedSocket(t *testing.T) *os.File {
	file, err := testenv.Listen(t).(*net.TCPListener).File()
	must(t, err)
	t.Cleanup(func() { file.Close() })
	return file
}

// Nobody else of the cloud runs, as on the first machine that boots.
func TestUnitsReportStartStopAndFailure(t *testing.T) {
	t.Parallel()
	for part, settings := range map[string]string{
		"balancer": "comets: http://" + testenv.Addr(t),
		"comet":    "gossip: 127.0.0.1:0\njoin: " + testenv.Addr(t) + "\ndurable-channels: /a\nstore: nats://" + testenv.Addr(t),
		"store":    "",
	} {
		t.Run(part, func(t *testing.T) {
			t.Parallel()
			u, admin := installUnit(t, part, settings), testenv.Addr(t)
			final := u.value(t, "RestartPreventExitStatus")
			const secret = "HALLEY_OORT_SECRET=as in secrets.env"
			u.start(t, nil, secret, "HALLEY_LISTEN=no port").wantExit(final, "READY")
			u.start(t, nil, secret, "HALLEY_LISTEN="+testenv.Listen(t).Addr().String()).wantExit("1", "READY")

			env := []string{secret, "HALLEY_LISTEN=" + testenv.Addr(t), "HALLEY_ADMIN=" + admin}
			s := u.start(t, nil, env...)
			s.await("READY=1")
			answer, err := http.Get("http://" + admin + "/readyz")
			must(t, err)
			answer.Body.Close()
			if answer.StatusCode != http.StatusOK {
				t.Errorf("started, but /readyz has %s", answer.Status)
			}
			s.Signal(syscall.SIGHUP)
			s.Signal(syscall.SIGTERM)
			s.await("STOPPING=1")
			s.wantExit("0", "MAINPID")

			s = u.start(t, nil, env...)
			s.await("STATUS=")
			s.Signal(syscall.SIGABRT) // Go ends as after a panic
			if status := s.Wait(proc.Patience); status == 0 || strconv.Itoa(status) == final {
				t.Errorf("a crash has status %d, after which there is no restart", status)
			}
		})
	}
}

// systemd may start the comets only after the balancer, so it must not wait for a first server as /readyz does.
func TestUnitStartsBeforeTheFirstServer(t *testing.T) {
	t.Parallel()
	u, admin := installUnit(t, "balancer", "gossip: 127.0.0.1:0\njoin: "+testenv.Addr(t)), testenv.Addr(t)
	u.start(t, nil, "HALLEY_LISTEN="+testenv.Addr(t), "HALLEY_ADMIN="+admin).await("READY=1")
	answer, err := http.Get("http://" + admin + "/readyz")
	must(t, err)
	answer.Body.Close()
	if answer.StatusCode != http.StatusServiceUnavailable {
		t.Errorf("/readyz has %s when the unit has started, want 503", answer.Status)
	}
}

func TestServiceGoesOnInASuccessor(t *testing.T) {
	t.Parallel()
	u := installUnit(t, "balancer", fmt.Sprintf("listen: %s\ncomets: http://%s\nhandover-socket: %s", testenv.Addr(t), testenv.Addr(t), socketPath(t)))
	first := u.start(t, activatedSocket(t))
	first.await("READY=1")
	second := u.start(t, nil)
	second.await(fmt.Sprint("MAINPID=", second.PID()))
	second.await("READY=1")
	first.wantExit("0", "STOPPING")
}

func TestSocketWithoutItsSettingIsNotRestarted(t *testing.T) {
	t.Parallel()
	u := installUnit(t, "balancer", "listen: 127.0.0.1:0\ncomets: http://"+testenv.Addr(t))
	u.start(t, activatedSocket(t), "LISTEN_FDNAMES=admin").wantExit("2", "READY")
	u.start(t, activatedSocket(t), "HALLEY_TLS_CERT=missing.pem", "HALLEY_TLS_KEY=missing.key").wantExit("2", "READY")
}

func TestReloadFailsForAMistake(t *testing.T) {
	t.Parallel()
	for key, want := range map[string]int{"comets": 0, "commets": 1} {
		command := strings.Fields(installUnit(t, "balancer", key+": http://"+testenv.Addr(t)).value(t, "ExecReload"))
		p := proc.Start(t, proc.Spec{Name: key, Path: command[0], Args: command[1:], Env: []string{"HALLEY_OORT_SECRET=" + rand.Text()}})
		if got := p.Wait(proc.Patience); got != want {
			t.Errorf("%s: status %d, want %d", key, got, want)
		}
	}
}

func TestStoreNodeStartsWithoutItsPeers(t *testing.T) {
	t.Parallel()
	nodes := fmt.Sprintf("HALLEY_STORE_NODES=a=%s,b=%s,c=%s", testenv.Addr(t), testenv.Addr(t), testenv.Addr(t))
	start := func(name string) *service {
		return installUnit(t, "store", "").start(t, nil, nodes, "HALLEY_NAME="+name, "HALLEY_LISTEN="+testenv.Addr(t))
	}
	first := start("a")
	if got := first.await("READY=1"); !strings.Contains(got, "STATUS=not ready: ") {
		t.Errorf("alone, it says %q", got)
	}
	for _, s := range []*service{first, start("b"), start("c")} {
		s.await("STATUS=ready")
	}
}
