package chaos

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/halleycomet/halley/internal/crowd"
)

// Compose injects a fault into a container of a Docker Compose service and undoes it after a while. The
// container and the fault are chosen at random, based on a seed.
type Compose struct {
	// Service is the service's name, or PROJECT/SERVICE.
	Service string
	// Actions are the faults to choose from. Default: AllActions.
	Actions []ContainerAction
	// Outage is how long a container stays away.
	Outage time.Duration

	// Docker runs a docker command and returns its output. If nil, the docker executable is used.
	Docker func(ctx context.Context, args ...string) (string, error)

	mu            sync.Mutex
	rng           *rand.Rand        // guarded by mu, like all below
	pinnedService string            // PROJECT/SERVICE, pinned once found, since another project may start later
	deck          []ContainerAction // actions left to draw before any repeats
	last          string            // the container that was drawn last
	busy          []string          // containers with a fault in progress
}

// ContainerAction is a fault of a container: a value of --deeds.
type ContainerAction string

// The actions.
const (
	Kill       ContainerAction = "kill"       // killed without warning
	Stop       ContainerAction = "stop"       // asked to stop, and given time to do so
	Pause      ContainerAction = "pause"      // frozen
	Disconnect ContainerAction = "disconnect" // removed from its networks
)

// AllActions returns every ContainerAction.
func AllActions() []ContainerAction { return []ContainerAction{Kill, Stop, Pause, Disconnect} }

// Seed seeds the random choices, which also depend on the container names. Call it before the first Do.
func (c *Compose) Seed(seed uint64) { c.rng = rand.New(rand.NewPCG(seed, 0)) }

func (c *Compose) String() string { return "a fault of the service " + c.Service }

// Do applies one action to one container and then restores the container. Concurrent calls use different containers.
func (c *Compose) Do(ctx context.Context, begun func(string)) error {
	all, err := c.runningContainers(ctx)
	if err != nil {
		return err
	}
	name, action, err := c.pickRandomFault(all)
	if err != nil {
		return err
	}
	defer c.releaseContainer(name)
	// Always undo a fault once it has begun, even if the run ends meanwhile.
	whole := context.WithoutCancel(ctx)
	undo, err := c.applyAction(whole, name, action, begun)
	if err == nil {
		_ = crowd.Sleep(ctx, c.Outage) // the end of the run only shortens the outage
	}
	switch away := undo(); {
	case away == nil:
		return err
	case err == nil:
		return fmt.Errorf("%s may still be down: %w", name, away)
	default:
		return fmt.Errorf("%w; %s may still be down: %w", err, name, away)
	}
}

// pickRandomFault chooses a container and an action. Every action is used once before any repeats. It avoids choosing a container
// twice in a row, since that container's clients have moved to the others.
func (c *Compose) pickRandomFault(all []string) (name string, action ContainerAction, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	all = slices.DeleteFunc(all, func(name string) bool { return slices.Contains(c.busy, name) })
	if len(all) == 0 {
		return "", "", fmt.Errorf("service %s: %w left; the others are already down", c.Service, ErrNoContainer)
	}
	if i := slices.Index(all, c.last); i >= 0 && len(all) > 1 {
		all = slices.Delete(all, i, i+1)
	}
	if len(c.deck) == 0 {
		c.deck = slices.Clone(c.Actions)
		if len(c.deck) == 0 {
			c.deck = AllActions()
		}
		c.rng.Shuffle(len(c.deck), func(i, j int) { c.deck[i], c.deck[j] = c.deck[j], c.deck[i] })
	}
	name, action = all[c.rng.IntN(len(all))], c.deck[0]
	c.last, c.deck, c.busy = name, c.deck[1:], append(c.busy, name)
	return name, action, nil
}

func (c *Compose) releaseContainer(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.busy = slices.DeleteFunc(c.busy, func(other string) bool { return other == name })
}

// applyAction applies an action to a container and returns a function that undoes it.
func (c *Compose) applyAction(ctx context.Context, name string, action ContainerAction, begun func(string)) (undo func() error, err error) {
	if action == Disconnect {
		return c.disconnectNetworks(ctx, name, begun)
	}
	back := "start" // harmless if Docker has already restarted the container
	if action == Pause {
		back = "unpause"
	}
	begun(string(action) + " " + name)
	_, err = c.runDocker(ctx, string(action), name)
	return func() error { _, err := c.runDocker(ctx, back, name); return err }, err
}

// networkConfig is a container's configuration in a network.
type networkConfig struct {
	Aliases, Links []string
	IPAMConfig     struct{ IPv4Address, IPv6Address string } // static addresses, if requested
}

// connectArgs returns the docker arguments that reattach a container to a network as before, including the
// aliases by which other containers find it.
func (n networkConfig) connectArgs(network, name string) []string {
	args := []string{"network", "connect"}
	add := func(flag string, values ...string) {
		for _, v := range values {
			if v != "" {
				args = append(args, flag, v)
			}
		}
	}
	add("--alias", n.Aliases...)
	add("--link", n.Links...)
	add("--ip", n.IPAMConfig.IPv4Address)
	add("--ip6", n.IPAMConfig.IPv6Address)
	return append(args, network, name)
}

// disconnectNetworks takes a container off its networks.
func (c *Compose) disconnectNetworks(ctx context.Context, name string, begun func(string)) (undo func() error, err error) {
	var back [][]string
	undo = func() error {
		var first error
		for _, args := range back {
			if _, err := c.runDocker(ctx, args...); first == nil {
				first = err
			}
		}
		return first
	}
	text, err := c.runDocker(ctx, "inspect", "--format", "{{json .NetworkSettings.Networks}}", name)
	if err != nil {
		return undo, err
	}
	var networks map[string]networkConfig
	if err := json.Unmarshal([]byte(text), &networks); err != nil {
		return undo, fmt.Errorf("the networks of %s: %w", name, err)
	}
	begun("disconnect " + name)
	for _, network := range slices.Sorted(maps.Keys(networks)) {
		if _, err := c.runDocker(ctx, "network", "disconnect", network, name); err != nil {
			return undo, err
		}
		back = append(back, networks[network].connectArgs(network, name))
	}
	return undo, nil
}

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
		if len(words) < 2 || (len(words) == 3 && words[2] == "True") {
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
		return "", fmt.Errorf("docker %s: %w", args[0], withOutput(err, stderr.lastLines(briefLines)))
	}
	return string(out), nil
}
