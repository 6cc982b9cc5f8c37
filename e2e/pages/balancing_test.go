//go:build e2e

package pages

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

// The first screen of docs/balancing.md starts a balancer, and its checks print what the page shows.
func TestBalanceTwoServers(t *testing.T) {
	t.Parallel()
	p := open(t, "balancing.md", "81")
	startTwoServers(t, p)
	blocks := p.blocks("## Balance two servers")
	p.run(strings.Replace(blocks[0], "0.0.0.0:8080", "127.0.0.1:8080", 1))
	p.followConsole(blocks[1])
	p.followConsole(blocks[2])
}

// The steps of docs/restarts.md take a server out of service and back. It has no clients, so its drains move nobody.
func TestRestartSteps(t *testing.T) {
	t.Parallel()
	p := open(t, "restarts.md", "82")
	startTwoServers(t, p)
	p.run("balancer --listen 127.0.0.1:8080 --admin 127.0.0.1:9090 --comets 'http://10.0.0.1:8080 name=java-1,http://10.0.0.2:8080 name=java-2'")
	p.awaitTwoServers()
	for _, heading := range []string{"## Restart a server without logging users out", "## Drain a server"} {
		for _, block := range p.blocks(heading) {
			p.followConsole(block)
		}
	}
}

// The commands of docs/reference/drains.md even out the load, and end a drain by its server's URL.
func TestDrainCommands(t *testing.T) {
	t.Parallel()
	p := open(t, "reference/drains.md", "89")
	startTwoServers(t, p)
	p.run("balancer --listen 127.0.0.1:8080 --admin 127.0.0.1:9090 --comets http://10.0.0.1:8080,http://10.0.0.2:8080")
	p.awaitTwoServers()
	p.followConsole(p.blocks("## Even out the load")[0])
	if output, status := p.runToEnd("balancer drain http://10.0.0.1:8080 --admin 127.0.0.1:9090"); status != 0 {
		t.Fatalf("got status %d from the drain, want 0:\n%s", status, output)
	}
	p.followConsole(p.blocks("## Retire a server")[0])
	p.awaitTwoServers()
}

// The blocks that show the balancer's defaults have the values of its example file.
func TestShownDefaults(t *testing.T) {
	t.Parallel()
	for _, shown := range []struct{ page, heading string }{
		{"reference/health-checks.md", "## Tune the checks"},
		{"reference/routing.md", "## How a client stays with its server"},
		{"reference/routing.md", "## Where new sessions go"},
	} {
		p := open(t, shown.page, "0")
		example, _ := p.runToEnd("balancer config --example")
		for _, line := range commands(p.blocks(shown.heading)[0]) {
			setting, _, _ := strings.Cut(line, "#")
			if !strings.Contains(example, "\n#"+strings.TrimSpace(setting)+"\n") {
				t.Errorf("%s: got %q, want the default of balancer config --example", shown.page, setting)
			}
		}
	}
}

func startTwoServers(t *testing.T, p *page) {
	c := cloud.New(t)
	c.Comet("a", "--listen", p.here("10.0.0.1:8080"))
	c.Comet("b", "--listen", p.here("10.0.0.2:8080"))
}

// followConsole runs each command of a console block until it succeeds and prints what the block shows. Of a command with
// --wait, only the last line counts, because the progress before it depends on the clients.
func (p *page) followConsole(block string) {
	p.tb.Helper()
	for _, step := range strings.Split("\n"+block, "\n$ ")[1:] {
		command, want, _ := strings.Cut(step, "\n")
		want = p.here(want)
		proc.Until(p.tb, proc.Patience, command, func() error {
			got, status := p.runToEnd(command)
			if strings.Contains(command, " --wait ") {
				got, want = lastLine(got), lastLine(want)
			}
			if status != 0 || withoutCounts(got) != withoutCounts(want) {
				return fmt.Errorf("got status %d and\n%s\nwant status 0 and\n%s", status, got, want)
			}
			return nil
		})
	}
}

// runToEnd runs a command line that has no single quotes.
func (p *page) runToEnd(command string) (output string, status int) {
	p.tb.Helper()
	process := p.run(p.shell() + " -c '" + command + "'")
	status = process.Wait(proc.Patience)
	return process.Log(), status
}

func lastLine(text string) string {
	text = strings.TrimSpace(text)
	return text[strings.LastIndex(text, "\n")+1:]
}

var ageOrCount = regexp.MustCompile(`\S+ ago| \d+\b`)

func withoutCounts(text string) string {
	return strings.Join(strings.Fields(ageOrCount.ReplaceAllString(text, " … ")), " ")
}
