//go:build e2e && full

package machines

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/x509/pkix"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

// everyMachine are the sections that the reader follows on each of the three machines.
var everyMachine = []string{"Install", "Start the store", "Start the comet and the balancer", "Share the address", "Monitor"}

// site is what the guide's reader has.
type site struct {
	t         *testing.T
	guide     *guide
	network   *network
	authority *tlstest.Authority
	folder    string // with the package and the keys
	machines  []*machine
}

func TestGuideForThreeMachines(t *testing.T) {
	proc.NeedMachine(t)         // It boots five machines, and replaces dist/ as the test of the release does.
	peer.Need(t, "java-client") // It fetches CometD's libraries.
	testenv.Need(t, "node")
	testenv.Need(t, "openssl")
	testenv.Need(t, "curl")
	s := &site{t: t, guide: readGuide(t), network: newNetwork(t), authority: tlstest.New(t)}
	s.prepare()
	s.machines = []*machine{s.emptyMachine("a", 1), s.emptyMachine("b", 2), s.emptyMachine("c", 3)}
	s.follow(everyMachine, s.machines...)
	s.check()
	s.checkExposure()
	s.checkBackups()

	c := s.logIn()
	stopWriting := c.write()
	c.goesOn("the start")

	lost := s.holder()
	s.machines[lost].cutPower()
	c.goesOn("the power cut")

	s.machines[lost] = s.emptyMachine(s.machines[lost].name, lost+1)
	s.follow(everyMachine, s.machines[lost])
	s.check()
	s.addFourth()
	c.goesOn("a replacement and a fourth machine")

	// Without another of the first three, the store depends on the replacement.
	next := (lost + 1) % 3
	s.machines[next].cutPower()
	c.goesOn("the second power cut")
	s.machines[next].boot()
	s.check()
	s.machines[next].await("systemctl is-active keepalived prometheus halley-backup.timer halley-balancer-tls.socket | grep -x active", "active", 4)

	stopWriting()
	s.restore(s.machines[next])
	c.readers = map[string]*lines{}
	c.readInPage(s.guide.blocks("Log in and chat")[1]) // The backup has only the greeting.
	s.machines[next].await(s.guide.blocks("Log in and chat")[0]+"echo sent", "sent", 1)
	proc.Until(t, patience, "a second greeting follows the restored one", func() error {
		if got := c.readers[pageReader].list(); !slices.Equal(got, []string{"hello", "hello"}) {
			return fmt.Errorf("got %q", got)
		}
		return nil
	})
}

// prepare does what the reader does on their own computer.
func (s *site) prepare() {
	home := s.t.TempDir()
	s.folder = filepath.Join(home, "site")
	script := strings.ReplaceAll(s.guide.script("", "Prepare the package and the keys"), "~", home)
	run(s.t, "env", "--chdir", repository, "bash", "-ec", script)
	cert, key := s.authority.Named(s.t, s.t.TempDir(), "site", pkix.Name{CommonName: "chat"}, time.Now().AddDate(0, 3, 0), "chat.example.com")
	run(s.t, "cp", cert, filepath.Join(s.folder, "site.crt"))
	run(s.t, "cp", key, filepath.Join(s.folder, "site.key"))
}

// emptyMachine boots a machine that knows the site's name, trusts its certificate, and has the reader's folder.
func (s *site) emptyMachine(name string, host int) *machine {
	m := s.network.newMachine(name, host)
	m.receive(s.network.hosts, "/etc/hosts")
	m.receive(s.authority.File, "/etc/ssl/certs/site-authority.pem")
	m.receive(s.folder, "/root/site")
	return m
}

// follow pastes sections of the guide into a shell on each machine.
func (s *site) follow(sections []string, machines ...*machine) {
	var shells sync.WaitGroup
	failures := make([]error, len(machines))
	for i, m := range machines {
		script := s.guide.script(m.name, sections...)
		shells.Go(func() { _, failures[i] = m.try(script) })
	}
	shells.Wait()
	must(s.t, errors.Join(failures...))
}

// check runs the guide's check on each machine with a store node.
func (s *site) check() {
	for _, m := range s.machines[:3] {
		m.await(s.guide.blocks("Check the site")[0], " healthy  ", len(s.machines))
	}
}

// holder returns the index of the only machine that has the floating address.
func (s *site) holder() int {
	var holders []int
	proc.Until(s.t, patience, "one machine has the floating address", func() error {
		holders = nil
		for i, m := range s.machines {
			if m.hasFloatingAddress() {
				holders = append(holders, i)
			}
		}
		if len(holders) != 1 {
			return fmt.Errorf("the machines %v have it", holders)
		}
		return nil
	})
	return holders[0]
}

// checkExposure looks for ports that the internet could reach, and for secrets that any user of a machine could read.
func (s *site) checkExposure() {
	harmless := regexp.MustCompile(`^(127\.0\.0\.1:\d+|10\.0\.0\.[123]:\d+|\*:80|\*:443)$`)
	secrets := run(s.t, "sh", "-c", `cd "$0"; cut -d= -f2- secrets.env; cat login.key; sed -n 2p site.key`, s.folder)
	for _, m := range s.machines {
		for addr := range strings.FieldsSeq(m.run("ss -Hlntu | awk '{print $5}'")) {
			if !harmless.MatchString(addr) {
				s.t.Errorf("%s listens at %s, want only ports 80 and 443 at public addresses", m.name, addr)
			}
		}
		search := "grep -rlsF -e '" + secrets + "' /etc /root /run /tmp /var/log /var/lib/halley* /var/lib/prometheus || true"
		if found := m.run(search); !strings.Contains(found, "/etc/halley/login.key") {
			s.t.Errorf("on %s, root finds secrets only in %q", m.name, found)
		}
		if found := m.run("runuser -u nobody -- " + search); found != "" {
			s.t.Errorf("on %s, anybody can read secrets in:\n%s", m.name, found)
		}
	}
}

// checkBackups makes the first backups, publishes the guide's greeting, and lets the backups of one machine fail.
// In the end, each machine has a backup with the greeting.
func (s *site) checkBackups() {
	const alert = `"alertname":"HalleyBackupsStopped"`
	backUp, listAlerts, _ := strings.Cut(s.guide.blocks("Check the site")[1], "\n")
	for _, m := range s.machines {
		m.await(listAlerts, alert, 1)
		m.run(backUp)
	}
	for _, m := range s.machines {
		m.await(listAlerts, alert, 0)
		m.await(listTargets, `"health":"up"`, 10)
	}
	s.holder()
	s.machines[0].run(s.guide.blocks("Log in and chat")[0])
	s.machines[0].run(backUp)
	s.machines[2].run(backUp)

	m := s.machines[1]
	m.run(`cd /var/lib/halley-backup; touch -d '27 hours ago' *; mv $(date +%a).backup kept; mkdir $(date +%a).backup`)
	if _, err := m.try(backUp); err == nil {
		s.t.Fatal("a backup has succeeded, although a directory is in the place of its file")
	}
	m.await(`curl -sS http://127.0.0.1:9099/api/v1/query --data 'query=ALERTS{alertstate="firing"}'`, alert, 1)

	// The timer makes up for a night that it has missed.
	m.run(`rmdir /var/lib/halley-backup/*.backup; systemctl stop halley-backup.timer
		touch -d '2 days ago' /var/lib/systemd/timers/stamp-halley-backup.timer; systemctl start halley-backup.timer`)
	m.await(listAlerts, alert, 0)
}

const listTargets = "curl -sS http://127.0.0.1:9099/api/v1/targets"

// logIn starts the readers, with a token that outlasts the test.
func (s *site) logIn() *chat {
	m := s.machines[0]
	if out, _ := m.try("comet pub " + siteURL + " " + room + " 1"); !strings.Contains(out, "handshake_denied") {
		s.t.Errorf("a publish without a token printed %q, want a refusal", out)
	}
	c := &chat{t: s.t, network: s.network, authority: s.authority.File, readers: map[string]*lines{}}
	key, err := os.ReadFile(filepath.Join(s.folder, "login.key"))
	must(s.t, err)
	c.token = signToken(strings.TrimSpace(string(key)), "bob")
	c.readInPage(s.guide.blocks("Log in and chat")[1])
	c.readInJava()
	return c
}

// signToken does what the guide says of the reader's backend.
func signToken(secret, user string) string {
	encode := base64.RawURLEncoding.EncodeToString
	claims := fmt.Appendf(nil, `{"sub":%q,"exp":%d}`, user, time.Now().Add(24*time.Hour).Unix())
	signed := encode([]byte(`{"alg":"HS256"}`)) + "." + encode(claims)
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(signed))
	return signed + "." + encode(mac.Sum(nil))
}

func (s *site) addFourth() {
	const section = "Add a fourth machine"
	s.machines = append(s.machines, s.emptyMachine("d", 4))
	s.follow(s.guide.linkedFrom(section), s.machines[3])
	s.follow([]string{section}, s.machines[:3]...)
	s.check()
	for _, m := range s.machines[:3] {
		m.await(listTargets, `"health":"up"`, 12)
	}
}

// restore takes a machine's only backup for Monday's.
func (s *site) restore(m *machine) {
	m.run("cd /var/lib/halley-backup; [ -e Mon.backup ] || mv *.backup Mon.backup")
	m.run("cd\n" + s.guide.script(m.name, "Restore a backup"))
}
