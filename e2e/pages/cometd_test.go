//go:build e2e

package pages

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// move is a Java cloud that is replaced as docs/reference/from-cometd.md says.
type move struct {
	*page
	cloud   *cloud.Cloud
	java    map[string]*peer.Java    // by the names that the page gives them
	running map[string]*proc.Process // our comets, likewise
	clients []*peer.Client
}

const room = "/chat/room"

// cometd starts a Java server where the page has it, and names the other one to it.
func (m *move) cometd(name string) {
	m.tb.Helper()
	here, other := m.here("10.0.0.1:8080"), m.here("10.0.0.2:8080")
	if name == "java-2" {
		here, other = other, here
	}
	m.java[name] = peer.StartJava(m.tb, name, m.cloud.Secret, []string{"/chat/**"}, []string{"http://" + other + cloud.Path},
		"--listen", here, "--timeout", "2000")
}

func (m *move) stopCometD(name string) {
	m.tb.Helper()
	if err := m.java[name].Send("stop"); err != nil {
		m.tb.Fatal(err)
	}
	m.java[name].Wait(proc.Patience)
}

// do writes the files and runs the commands of some blocks. Programs go on; commands must succeed.
func (m *move) do(blocks ...string) {
	m.tb.Helper()
	for _, block := range blocks {
		if _, ok := m.file(block); ok {
			continue
		}
		for command := range strings.Lines(strings.TrimSpace(block)) {
			p := m.run(command, m.cloud.Env()...)
			_, flags, isComet := strings.Cut(command, " --name ")
			switch {
			case isComet:
				name := strings.Fields(flags)[0]
				m.running[name] = p
				m.is(name, "healthy")
			case strings.HasPrefix(command, "balancer --config"):
				m.is("java-1", "healthy")
				m.is("java-2", "healthy")
			default:
				if status := p.Wait(proc.Patience); status != 0 {
					m.tb.Fatalf("%s: status %d: %s", command, status, p.Log())
				}
			}
		}
	}
}

// is waits until the balancer has a comet in a state; "" is not there.
func (m *move) is(name, state string) {
	m.tb.Helper()
	proc.Until(m.tb, proc.Patience, name+" is "+state, func() error {
		res, err := http.Get("http://" + m.here("127.0.0.1:9090") + "/comets")
		if err != nil {
			return err
		}
		defer res.Body.Close()
		var comets []struct{ Name, Label, State string }
		if err := json.NewDecoder(res.Body).Decode(&comets); err != nil {
			return err
		}
		found := ""
		for _, c := range comets {
			if c.Name == name || c.Label == name {
				found = c.State
			}
		}
		if found != state {
			return fmt.Errorf("%+v", comets)
		}
		return nil
	})
}

// takeBack stops a comet as the page says.
func (m *move) takeBack(name string) {
	m.tb.Helper()
	if status := m.running[name].Stop(proc.Patience); status != 0 {
		m.tb.Errorf("%s ended with %d", name, status)
	}
}

// talk waits until each client has heard each. One that moves may have to say it again.
func (m *move) talk(when string) {
	m.tb.Helper()
	for i, c := range m.clients {
		data, tries := fmt.Sprintf(`"%d, %s"`, i, when), 0
		proc.Until(m.tb, proc.Patience, "all hear "+data, func() error {
			if tries%50 == 0 {
				c.Publish(room, data, fmt.Sprint(data, tries))
			}
			tries++
			for j, other := range m.clients {
				if other.Copies(room, data) == 0 {
					return fmt.Errorf("client %d does not", j)
				}
			}
			return nil
		})
	}
	for i, c := range m.clients {
		m.tb.Logf("%s: client %d has made %d handshakes", when, i, c.Times("handshake"))
	}
}

// A cloud of two Java servers becomes one of three comets by the commands of the page. Two steps are taken back
// and done again. The same clients are there all the time.
func TestFromCometD(t *testing.T) {
	proc.Slow(t)
	m := &move{
		page: open(t, "reference/from-cometd.md", "66"), cloud: cloud.New(t),
		java: map[string]*peer.Java{}, running: map[string]*proc.Process{},
	}
	// These servers have no context path and no logins.
	m.text = strings.NewReplacer(peer.WebappPath, cloud.Path, "    backend-", "    #backend-").Replace(m.text)
	m.cometd("java-1")
	m.cometd("java-2")
	m.java["java-1"].Joined(proc.Patience, m.java["java-2"].URL)

	m.do(m.blocks("### Step 1:")...)
	for _, transport := range []string{peer.WebSocket, peer.LongPolling, peer.LongPolling} {
		c := peer.Start(t, peer.Options{Project: peer.JavaScript(), URL: "http://" + m.here("10.0.0.5:8080") + cloud.Path, Transport: transport})
		c.Subscribe(room)
		m.clients = append(m.clients, c)
	}
	m.talk("in front of Java")

	add := m.blocks("### Step 2:")
	m.do(add...)
	m.talk("with a comet")
	m.takeBack("go-1")
	m.talk("without it")
	m.do(add...)

	replace := m.blocks("### Step 3:")
	m.do(replace[:2]...)
	m.stopCometD("java-1")
	m.do(replace[2:]...)
	m.talk("with one Java server")
	m.takeBack("go-2")
	m.cometd("java-1")
	m.is("java-1", "healthy")
	m.talk("with two again")
	for _, next := range []*strings.Replacer{
		strings.NewReplacer(),
		strings.NewReplacer("java-1", "java-2", "go-2", "go-3", "10.0.0.1:", "10.0.0.2:"),
	} {
		m.do(next.Replace(replace[1]))
		m.stopCometD(next.Replace("java-1"))
		m.do(next.Replace(replace[2]), next.Replace(replace[3]))
	}
	m.talk("without Java")

	m.replaceList("balancer.yaml", "comets:", "")
	m.replaceList("comet.yaml", "oort:", "")
	m.do("balancer config --check balancer.yaml")
	m.takeBack("go-1")
	m.do(add[len(add)-1])
	m.talk("at the end")
}

// CometD's options are taken as the page writes them.
func TestOptionsOfCometD(t *testing.T) {
	p := open(t, "reference/from-cometd.md", "66")
	name, ok := p.file(p.blocks("## What becomes of my options")[0])
	if !ok {
		t.Fatal("the page has no such file")
	}
	p.runToEnd("cp " + testenv.OpenRules(t) + " rules.yaml")
	check := p.run("comet config --check "+name, "HALLEY_OORT_SECRET=the secret of the CometD servers")
	if status := check.Wait(proc.Patience); status != 0 {
		t.Errorf("status %d: %s", status, check.Log())
	}
}

// replaceList replaces a list, the last thing in a file.
func (m *move) replaceList(file, list, with string) {
	m.tb.Helper()
	path := filepath.Join(m.dir, file)
	text, err := os.ReadFile(path)
	if err != nil {
		m.tb.Fatal(err)
	}
	rest, _, ok := strings.Cut(string(text), list)
	if !ok {
		m.tb.Fatalf("no %s in %s", list, file)
	}
	if err := os.WriteFile(path, []byte(rest+with), 0o600); err != nil {
		m.tb.Fatal(err)
	}
}
