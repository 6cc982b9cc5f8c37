//go:build e2e

package pages

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// fewerClients leaves the CPUs to the tests that run at the same time.
const fewerClients = " --clients 12 --rate 10"

// The first screen's command balances existing servers as it stands.
func TestReadmeBalancesExistingServers(t *testing.T) {
	t.Parallel()
	p := open(t, "../README.md", "84")
	startTwoServers(t, p)
	command := strings.Replace(commands(p.blocks("# Halley")[1])[0], "go run ./cmd/balancer", "balancer", 1)
	p.run(command + " --listen 127.0.0.1:8090")
	proc.Until(t, proc.Patience, "a client gets a session", func() error {
		if output, status := p.runToEnd("comet health http://127.0.0.1:8090/cometd"); status != 0 {
			return fmt.Errorf("got status %d: %s", status, output)
		}
		return nil
	})
}

// docs/try.md has its reader kill a comet, start it again and kill one once more. The test sends the requests of the page's buttons.
func TestDemoFailoverWorksTwice(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "curl")
	a := &application{page: open(t, "try.md", "0")}
	a.startDemo(a.blocks("## Start the demo")[0])
	const post = "curl -fsS -X POST http://127.0.0.1:8080/demo/comets/comet-1"
	// It keeps the default number of clients, because a comet that has just started may get none of a dozen.
	const chaos = "comet chaos http://127.0.0.1:8080/cometd --resume --duration 10s --expect 'hit>0' --rate 10" +
		" --at 3s '" + post + "/kill' --at 7s '" + post + "/start'"
	for range 2 {
		a.reports(chaos, "The audit of durable channels passed")
	}
}

// The commands of docs/try.md work in the order in which they are shown.
func TestTryHalley(t *testing.T) {
	proc.NeedMachine(t)
	a := &application{page: open(t, "try.md", "0")}
	demo := a.blocks("## Start the demo")
	a.startDemo(demo[0])
	subscriber := a.doBlocks(demo[1:])[0]
	proc.Until(t, proc.Patience, "the subscriber prints the message", func() error {
		return contains(subscriber.Log(), `/chat/demo {"user":"me","text":"hello"}`)
	})

	restart := a.blocks("## Restart a comet")
	a.startWithPIDFile(restart[:1])
	a.awaitTwoServers()
	a.reports(commands(restart[1])[0]+" --expect missed=0"+fewerClients, "continued on another comet")
}

func TestFailoverOfAGuardedService(t *testing.T) {
	proc.Repeats(t, "TestGuardedComets of package chaos")
	proc.NeedMachine(t)
	a := &application{page: open(t, "reference/tools.md", "85"), env: []string{"HALLEY_API_TOKEN=" + strings.Repeat("t", 32)}}
	setup := open(t, "reference/security.md", a.net).blocks("## A complete example")[:4]
	setup[0] = strings.NewReplacer("(umask 077; ", "", "secret.txt)", "secret.txt").Replace(setup[0])
	a.startWithPIDFile(setup)
	a.awaitTwoServers()
	test := a.blocks("## Rules for --publish-with")[1] // The first block needs Redis.
	a.reports(commands(test)[0], "all came back")
}

// startWithPIDFile runs blocks whose first background process is to write a.pid. Each command runs in a shell of its own, so the
// test writes that file itself. The test does not pause as a reader does, so it turns off the slow start, during which that
// process might get no client.
func (a *application) startWithPIDFile(blocks []string) {
	a.tb.Helper()
	a.env = append(a.env, "HALLEY_SLOW_START=0s")
	var changed []string
	for _, block := range blocks {
		changed = append(changed, strings.Replace(block, " echo $! >a.pid", "", 1))
	}
	first := a.doBlocks(changed)[0]
	if err := os.WriteFile(filepath.Join(a.dir, "a.pid"), []byte(strconv.Itoa(first.PID())), 0o600); err != nil {
		a.tb.Fatal(err)
	}
}

// commands returns the commands of a block, each on one line.
func commands(block string) []string {
	return strings.Split(strings.TrimSpace(strings.ReplaceAll(block, "\\\n", "")), "\n")
}

func (a *application) startDemo(block string) {
	a.tb.Helper()
	demo := a.run(strings.TrimSuffix(commands(block)[0], " &") + " --listen 127.0.0.1:8080")
	proc.Until(a.tb, proc.Patience, "the demo runs", func() error { return contains(demo.Log(), "Ctrl-C") })
}

func (a *application) reports(command, want string) {
	a.tb.Helper()
	if err := contains(a.succeeds(command), want); err != nil {
		a.tb.Error(err)
	}
}

func (p *page) awaitTwoServers() {
	p.tb.Helper()
	proc.Until(p.tb, proc.Patience, "both servers are healthy", func() error {
		if got, _ := p.runToEnd("balancer status --admin 127.0.0.1:9090"); strings.Count(got, " healthy ") != 2 {
			return fmt.Errorf("got\n%s\nwant two healthy servers", got)
		}
		return nil
	})
}
