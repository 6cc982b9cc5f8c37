package cluster

import (
	"bytes"
	"testing"
)

// Balancers of 0.10.0 send their reports only to a node with this field.
func TestBalancerAnnouncesThatItReceives(t *testing.T) {
	field := appendField(nil, fieldReceives, nil)
	if got := encodeMeta(Node{Name: "b", Tag: "Ab3dE6gH", Role: RoleBalancer, State: Up}); !bytes.Contains(got, field) {
		t.Errorf("got the metadata %q, want the field %q in it", got, field)
	}
}
