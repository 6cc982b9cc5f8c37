package handover

import (
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/coreos/go-systemd/v22/activation"
)

// Activated returns the listening sockets passed by a supervisor, if any, keyed by name. Each must have one
// of names, except that a single socket with another name is returned under names[0]. The activation
// variables are unset so that child processes do not claim the sockets.
func Activated(names ...string) (map[string]net.Listener, error) {
	given, err := activation.ListenersWithNames()
	if err != nil {
		return nil, fmt.Errorf("socket activation: %w", err)
	}
	found := make(map[string]net.Listener)
	var unknown []string
	count := 0
	for name, all := range given {
		for _, ln := range all {
			count++
			if ln == nil {
				return nil, fmt.Errorf("socket activation: %s is not a listening socket", name)
			}
			if !slices.Contains(names, name) || found[name] != nil {
				unknown = append(unknown, name)
			}
			found[name] = ln
		}
	}
	switch {
	case len(unknown) == 0:
		return found, nil
	case count == 1 && len(names) > 0:
		return map[string]net.Listener{names[0]: found[unknown[0]]}, nil
	}
	return nil, fmt.Errorf("socket activation: name the sockets %s, each at most once (FileDescriptorName=), not %s",
		strings.Join(names, ", "), strings.Join(unknown, ", "))
}
