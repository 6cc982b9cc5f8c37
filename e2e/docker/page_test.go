//go:build e2e

package docker

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

// checkAdmin asserts that the documented command leads to the operator's page, which shows nothing without the token.
// It returns that token.
func (p *project) checkAdmin() string {
	p.t.Helper()
	command := findInFile(p.t, "../../docs/reference/compose.md", `(docker compose exec balancer /balancer page .*)`)
	link := p.shell(strings.NewReplacer("docker compose", strings.Join(p.words, " "), " exec ", " exec -T ").Replace(command))
	base, escaped, _ := strings.Cut(link, "/#token=")
	token, err := url.QueryUnescape(escaped)
	if err != nil || base != "http://"+p.adminAddr() {
		p.t.Fatalf("%s printed %q", command, link)
	}
	for _, c := range []struct {
		path, token string
		want        int
	}{{"/", "", http.StatusOK}, {"/overview", "", http.StatusUnauthorized}, {"/overview", token, http.StatusOK}} {
		req, err := http.NewRequestWithContext(p.t.Context(), http.MethodGet, base+c.path, nil)
		if err != nil {
			p.t.Fatal(err)
		}
		if c.token != "" {
			req.Header.Set("Authorization", "Bearer "+c.token)
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			p.t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != c.want {
			p.t.Errorf("%s: %d, want %d", c.path, resp.StatusCode, c.want)
		}
	}
	return token
}

// checkReadyLine asserts that the balancer tells the user where the page is, with the port that Docker has published.
func (p *project) checkReadyLine() {
	p.t.Helper()
	want := "The cluster is ready. Open http://127.0.0.1:" + p.port + " in your browser."
	proc.Until(p.t, proc.Patience, "the balancer says that the cluster is ready", func() error {
		if logs, err := p.compose("logs", "--no-color", "balancer"); err != nil || !strings.Contains(logs, want) {
			return fmt.Errorf("got %v and\n%s\nwant %q", err, logs, want)
		}
		return nil
	})
}

// checkLabels asserts that the commands know a comet by the label that the page shows.
func (p *project) checkLabels(t *testing.T) {
	balancer := func(args ...string) string {
		return docker(t, append([]string{"exec", p.containers("balancer")[0], "/balancer"}, args...)...)
	}
	id := p.containers("comet", "status=running")[0]
	awaitState := func(want string) (label string) {
		proc.Until(t, proc.Patience, id+" is "+want, func() error {
			status := balancer("status")
			row := regexp.MustCompile(`(?m)^(comet[-_]\d+) +` + want + ` .* ` + id + `$`).FindStringSubmatch(status)
			if row == nil {
				return fmt.Errorf("the status is\n%s", status)
			}
			label = row[1]
			return nil
		})
		return label
	}
	label := awaitState("healthy")
	balancer("drain", label)
	awaitState("draining")
	balancer("undrain", label)
	awaitState("healthy")
}

// checkPage uses the page as a person does, in a browser: two tabs chat, thirty clients come, one comet is killed and
// started again by Docker, and the page tells what that has cost.
func (p *project) checkPage(t *testing.T) {
	failed := ""
	script := peer.Browse(t, func(line string) {
		t.Log(line)
		var report struct{ Failed string }
		if json.Unmarshal([]byte(line), &report) == nil && report.Failed != "" {
			failed = report.Failed
		}
	}, "http://127.0.0.1:"+p.port, "websocket", os.Getenv("HALLEY_SCREENSHOTS"), "restarts")
	if code := script.Wait(3 * time.Minute); code != 0 || failed != "" {
		t.Errorf("the script ended with %d: %s\n%s", code, failed, script.Log())
	}
}

// checkNames kills all comets at once by the page. Docker starts them again, and may give one the address of another: the
// page goes on calling each as docker ps does.
func (p *project) checkNames(t *testing.T) {
	type comet struct{ Name, Label, Tag, State string }
	base := "http://127.0.0.1:" + p.port + "/demo/comets"
	list := func() (comets []comet, err error) {
		resp, err := http.Get(base)
		if err != nil {
			return nil, err
		}
		defer resp.Body.Close()
		return comets, json.NewDecoder(resp.Body).Decode(&comets)
	}
	before, err := list()
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range before {
		resp, err := http.Post(base+"/"+c.Name+"/kill", "", nil)
		if err != nil {
			t.Fatal(err)
		}
		why, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		if err != nil || resp.StatusCode != http.StatusNoContent {
			t.Errorf("%+v was not killed: %d %s (%v)", c, resp.StatusCode, why, err)
		}
	}
	proc.Until(t, time.Minute, "all comets are back, under their names", func() error {
		after, err := list()
		if err != nil {
			return err
		}
		for _, c := range after {
			killed := slices.ContainsFunc(before, func(old comet) bool { return old.Tag == c.Tag })
			if name := docker(t, "inspect", "--format", "{{.Name}}", c.Name); killed || c.State != "healthy" || !strings.HasSuffix(name, c.Label) {
				return fmt.Errorf("%s is called %+v", name, c)
			}
		}
		if len(after) != len(before) {
			return fmt.Errorf("%d of %d", len(after), len(before))
		}
		return nil
	})
}
