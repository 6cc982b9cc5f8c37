package main

import (
	"cmp"
	"context"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/halleycomet/halley/balancer"
)

// containerNames knows the names of containers. A comet in a container is named after the container's
// ID, and Docker's DNS server knows the name that `docker ps` shows. That name becomes the comet's label.
type containerNames struct {
	mu     sync.Mutex
	labels map[string]label // guarded by mu: by the name of a comet
}

// label is the name of a container, valid for a while. It was looked up by the address of one incarnation.
// The next incarnation may get a new address, and the old address may go to another container.
type label struct {
	text  string // empty if the name is unknown
	tag   string
	until time.Time
}

const (
	// lookupTimeout is how long a list of comets waits for their labels.
	lookupTimeout = 200 * time.Millisecond
	// lookupRetryDelay is how long to wait after a name server has not answered.
	lookupRetryDelay = 10 * time.Second
	// maxLabels limits how many names are remembered.
	maxLabels = 1000
)

// inContainer reports whether the comet's name looks like a container ID.
func inContainer(s *balancer.CometStatus) bool {
	return len(s.Name) == 12 && strings.Trim(s.Name, "0123456789abcdef") == ""
}

func isDown(s *balancer.CometStatus) bool { return s.State == balancer.Down.String() }

// addLabels sets the Label of each comet that runs in a container, if that label would mean no other server. If it sets
// any, it sorts the comets as they are displayed, because the order of IDs means nothing.
func (c *containerNames) addLabels(comets []balancer.CometStatus) []balancer.CometStatus {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lookUpLabels(comets)
	owners := c.findOwners(comets)
	hasLabels := false
	for i, s := range comets {
		text := c.labels[s.Name].text
		if text != "" && slices.Equal(owners[strings.ToLower(text)], []string{s.Name}) {
			comets[i].Label = text
			hasLabels = true
		}
	}
	if hasLabels {
		slices.SortStableFunc(comets, func(a, b balancer.CometStatus) int { return compareLabels(a.Called(), b.Called()) })
	}
	return comets
}

// findOwners returns the servers that each name or label, in lower case, could mean. Compose gives a container's name to
// its replacement, so a container that is down counts only if no running one has its label. The caller holds mu.
func (c *containerNames) findOwners(comets []balancer.CometStatus) map[string][]string {
	owners, down := map[string][]string{}, map[string][]string{}
	add := func(to map[string][]string, text, server string) {
		if text = strings.ToLower(text); !slices.Contains(to[text], server) {
			to[text] = append(to[text], server)
		}
	}
	for _, s := range comets {
		add(owners, s.Called(), s.Name)
		switch text := c.labels[s.Name].text; {
		case text == "":
		case isDown(&s):
			add(down, text, s.Name)
		default:
			add(owners, text, s.Name)
		}
	}
	for text, servers := range down {
		if owners[text] == nil {
			owners[text] = servers
		}
	}
	return owners
}

// compareLabels puts comet-10 after comet-9.
func compareLabels(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) }

// lookUpLabels renews the labels that are missing or outdated. All lookups run at once, so a name server that hangs
// delays the caller only by lookupTimeout. The caller holds mu.
func (c *containerNames) lookUpLabels(comets []balancer.CometStatus) {
	if c.labels == nil || len(c.labels) >= max(maxLabels, 2*len(comets)) {
		c.labels = map[string]label{}
	}
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	renewed := make([]*label, len(comets))
	var lookups sync.WaitGroup
	for i := range comets {
		s := &comets[i]
		known := c.labels[s.Name]
		isCurrent := known.tag == s.Tag && time.Now().Before(known.until)
		if inContainer(s) && !isDown(s) && !isCurrent {
			lookups.Go(func() { renewed[i] = lookUpLabel(ctx, s, known.text) })
		}
	}
	lookups.Wait()
	for i, l := range renewed {
		if l != nil {
			c.labels[comets[i].Name] = *l
		}
	}
}

// lookUpLabel keeps the former text if the lookup fails.
func lookUpLabel(ctx context.Context, s *balancer.CometStatus, former string) *label {
	if u, err := url.Parse(s.URL); err == nil {
		if names, err := net.DefaultResolver.LookupAddr(ctx, u.Hostname()); err == nil && len(names) > 0 {
			return &label{containerName(names[0]), s.Tag, time.Now().Add(time.Hour)}
		}
	}
	return &label{former, s.Tag, time.Now().Add(lookupRetryDelay)}
}

// containerName removes the project that compose puts before a name: halley-comet-1.halley_cloud,
// which is the container's name and its network, becomes comet-1.
func containerName(host string) string {
	name, rest, _ := strings.Cut(host, ".")
	network, _, _ := strings.Cut(rest, ".")
	project := network[:max(0, strings.LastIndexByte(network, '_'))]
	if short, ok := strings.CutPrefix(name, project); ok && project != "" && len(short) > 1 {
		return short[1:]
	}
	return name
}

// The code below lets commands name a comet by the label of its container, which package balancer does not know. In all
// these functions, labelled is the result of containerNames.addLabels.

// hasContainerLabel reports whether a comet has the label of its container.
func hasContainerLabel(s balancer.CometStatus) bool { return inContainer(&s) && s.Label != "" }

// giveOrder runs an order for the comet that an operator has named. It returns the name that the balancer has got.
// Anything by which the balancer itself knows a server goes before a label.
func giveOrder(b *balancer.Balancer, labelled []balancer.CometStatus, input string, order func(name string) error) (name string, err error) {
	isKnownToBalancer := len(b.CometsNamed(input)) > 0 || slices.Contains(b.AbsentDrains(), input)
	at := slices.IndexFunc(labelled, func(s balancer.CometStatus) bool { return hasContainerLabel(s) && strings.EqualFold(s.Label, input) })
	name = input
	if at >= 0 && !isKnownToBalancer {
		name = labelled[at].Name
	}
	if err := order(name); err != nil {
		return "", withLabels(err, labelled)
	}
	return name, nil
}

// cometsNamed is [balancer.Balancer.CometsNamed] with labels.
func cometsNamed(b *balancer.Balancer, labelled []balancer.CometStatus, name string) []balancer.CometStatus {
	named := b.CometsNamed(name)
	if len(named) == 0 {
		return named
	}
	return slices.DeleteFunc(labelled, func(s balancer.CometStatus) bool { return s.Name != named[0].Name })
}

// labelledError is an error of the balancer whose text has labels in place of the IDs of containers.
type labelledError struct {
	text  string
	cause error
}

func (e labelledError) Error() string { return e.text }
func (e labelledError) Unwrap() error { return e.cause }

func withLabels(err error, labelled []balancer.CometStatus) error {
	var pairs []string
	for _, s := range labelled {
		if hasContainerLabel(s) {
			pairs = append(pairs, s.Name, s.Label)
		}
	}
	return labelledError{text: strings.NewReplacer(pairs...).Replace(err.Error()), cause: err}
}
