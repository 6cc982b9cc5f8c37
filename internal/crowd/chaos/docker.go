package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// ErrNoContainer means that no container of the service runs.
var ErrNoContainer = errors.New("no running containers")

// Ready returns an error if docker is unavailable or the service has no running container.
func (c *Compose) Ready(ctx context.Context) error {
	_, err := c.runningContainers(ctx)
	return err
}

// runningContainers returns the sorted names of the service's running containers.
func (c *Compose) runningContainers(ctx context.Context) ([]string, error) {
	text, err := c.runDocker(ctx, "ps", "--filter", "label=com.docker.compose.service", "--filter", "status=running",
		"--format", `{{.Label "com.docker.compose.project"}}/{{.Label "com.docker.compose.service"}} {{.Names}} {{.Label "com.docker.compose.oneoff"}}`)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	wanted := cmp.Or(c.pinnedService, c.Service)
	var names, from, others []string
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		if len(words) < 2 || len(words) == 3 && words[2] == "True" {
			continue // skip one-off containers from `docker compose run`
		}
		_, service, _ := strings.Cut(words[0], "/")
		if wanted != service && wanted != words[0] {
			others = append(others, words[0])
			continue
		}
		names, from = append(names, words[1]), append(from, words[0])
	}
	slices.Sort(names)
	from, others = sortedUnique(from), sortedUnique(others)
	switch {
	case len(from) > 1:
		return nil, fmt.Errorf("service %s: several projects have this service; write, for example, %s", c.Service, from[0])
	case len(names) > 0:
		c.pinnedService = from[0]
		return names, nil
	case len(others) > 0:
		return nil, fmt.Errorf("service %s: %w; the running services are %s", c.Service, ErrNoContainer, strings.Join(others, ", "))
	}
	return nil, fmt.Errorf("service %s: %w, and none in any other service; start them with docker compose up -d", c.Service, ErrNoContainer)
}

func sortedUnique(names []string) []string {
	slices.Sort(names)
	return slices.Compact(names)
}

// dockerTimeout is how long a docker command may take: longer than a container has to stop.
const dockerTimeout = time.Minute

func (c *Compose) runDocker(ctx context.Context, args ...string) (string, error) {
	if c.Docker != nil {
		return c.Docker(ctx, args...)
	}
	ctx, cancel := context.WithTimeout(ctx, dockerTimeout)
	defer cancel()
	var stderr tail
	cmd := exec.CommandContext(ctx, "docker", args...)
	cmd.SysProcAttr = ownProcessGroup()
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("docker %s: %w%s", args[0], err, stderr.errorSuffix())
	}
	return string(out), nil
}
