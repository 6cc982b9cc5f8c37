package cluster

import (
	"math"
	"strings"
	"testing"
	"time"
)

func metaNode() Node {
	return Node{
		Name: "comet-1.rack:2", Tag: "Ab3dE6gH", Role: RoleComet, URL: "http://10.0.0.1:8080/cometd",
		State: Leaving, Load: 12345, Started: time.UnixMilli(1_700_000_000_123),
	}
}

func TestMetadataComesBackAsItWent(t *testing.T) {
	balancer := metaNode()
	balancer.Role, balancer.URL, balancer.State, balancer.Load = RoleBalancer, "", Up, 0
	for _, want := range []Node{metaNode(), balancer} {
		got, err := decodeMeta(encodeMeta(want))
		if err != nil || got != want {
			t.Errorf("got %+v, %v\nwant %+v", got, err, want)
		}
	}
}

func TestMetadataOfLaterReleasesIsRead(t *testing.T) {
	want := metaNode()
	b := encodeMeta(want)
	b[0] = 9
	b = appendField(b, 200, []byte("what is this"))
	if got, err := decodeMeta(b); err != nil || got != want {
		t.Errorf("a later version: %+v, %v", got, err)
	}
	for state, want := range map[byte]State{1: Up, 2: Leaving, 3: Leaving, 4: Leaving, 77: Leaving} {
		got, err := decodeMeta(appendField(encodeMeta(metaNode()), fieldState, []byte{state}))
		if err != nil || got.State != want {
			t.Errorf("state %d is read as %v, %v", state, got.State, err)
		}
	}
	got, err := decodeMeta(appendField(encodeMeta(metaNode()), fieldRole, []byte("archive")))
	if err != nil || got.Role != "archive" {
		t.Errorf("a new role: %+v, %v", got, err)
	}
}

func TestMalformedMetadataIsAnError(t *testing.T) {
	with := func(f func(*Node)) []byte {
		n := metaNode()
		f(&n)
		return encodeMeta(n)
	}
	for name, b := range map[string][]byte{
		"empty":          nil,
		"version 0":      {0},
		"nothing in it":  {1},
		"no length":      {1, fieldName},
		"cut off":        encodeMeta(metaNode())[:20],
		"length beyond":  {1, fieldName, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01, 'a'},
		"endless length": {1, fieldName, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff},
		"empty number":   appendField(encodeMeta(metaNode()), fieldLoad, nil),
		"long number":    appendField(encodeMeta(metaNode()), fieldLoad, []byte{1, 1}),
		"no name":        with(func(n *Node) { n.Name = "" }),
		"a line in name": with(func(n *Node) { n.Name = "a\nERROR b" }),
		"slash in name":  with(func(n *Node) { n.Name = "a/b" }),
		"long name":      with(func(n *Node) { n.Name = strings.Repeat("a", 129) }),
		"no tag":         with(func(n *Node) { n.Tag = "" }),
		"no role":        with(func(n *Node) { n.Role = "" }),
		"comet, no url":  with(func(n *Node) { n.URL = "" }),
		"strange url":    with(func(n *Node) { n.URL = "file:///etc/passwd" }),
		"broken url":     with(func(n *Node) { n.URL = "http://a b/\x00" }),
	} {
		if n, err := decodeMeta(b); err == nil {
			t.Errorf("%s: read as %+v", name, n)
		}
	}
}

func FuzzMetadata(f *testing.F) {
	f.Add(encodeMeta(metaNode()))
	f.Add([]byte{1, fieldStarted, 10, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01})
	noStart := metaNode()
	noStart.Started = time.Time{}
	f.Add(encodeMeta(noStart))
	f.Fuzz(func(t *testing.T, b []byte) {
		n, err := decodeMeta(b)
		if err != nil {
			return
		}
		if n.Load < 0 || n.Load > math.MaxInt32 || !n.State.Live() {
			t.Fatalf("read %+v", n)
		}
		if again, err := decodeMeta(encodeMeta(n)); err != nil || again != n {
			t.Fatalf("%+v comes back as %+v, %v", n, again, err)
		}
	})
}

func TestVersionAndStoreInMeta(t *testing.T) {
	t.Parallel()
	n := Node{Name: "a", Tag: "t1", Role: RoleComet, URL: "http://a/", State: Up, Standing: Serving, Links: 2, Version: "v1.2.3+dirty", Store: StoreDown}
	if got, err := decodeMeta(encodeMeta(n)); err != nil || got != n {
		t.Errorf("%+v, %v", got, err)
	}
	if got, err := decodeMeta(appendField(encodeMeta(n), fieldVersion, []byte("\x1b[2J"))); err != nil || got.Version != "" {
		t.Errorf("a version with control characters: %+v, %v", got, err)
	}
	// Version and store never displace the standing, which comets need in order to step back.
	n.Version, n.Store = "", ""
	n.URL += strings.Repeat("x", metaMax-len(encodeMeta(n))-1)
	n.Version = "v1"
	meta := encodeMeta(n)
	if got, err := decodeMeta(meta); err != nil || len(meta) > metaMax || got.Links != 2 {
		t.Errorf("%d bytes: %+v, %v", len(meta), got, err)
	}
}

func TestStandingIsAnnouncedAsAChangeOfState(t *testing.T) {
	t.Parallel()
	want := Node{Name: "a", Tag: "t", Role: RoleComet, URL: "http://a/cometd", State: Up}
	c := &Cluster{local: newLocalNode(want)}
	want.Standing, want.Links, want.Inbound = CutOff, 300, 2
	c.SetStanding(want.Standing, want.Links, want.Inbound)
	if state, _ := c.local.pendingChanges(); !state {
		t.Error("it would wait like a load")
	}
	if got, err := decodeMeta(c.local.takeMeta()); err != nil || got != want {
		t.Errorf("got %+v, %v", got, err)
	}
	c.SetStanding(want.Standing, want.Links, want.Inbound)
	if state, load := c.local.pendingChanges(); state || load {
		t.Error("the same standing would be announced again")
	}
}

// memberlist panics on metadata that is too long.
func TestStandingGivesWayToTheLongestURL(t *testing.T) {
	t.Parallel()
	n := Node{Name: "a", Tag: "t", Role: RoleComet, URL: "http://a/" + strings.Repeat("x", 200), State: Up, Started: time.UnixMilli(1)}
	n.URL += strings.Repeat("x", metaMax-len(encodeMeta(n)))
	want := n
	n.Standing, n.Links = Serving, 2
	meta := encodeMeta(n)
	if got, err := decodeMeta(meta); len(meta) > metaMax || err != nil || got != want {
		t.Errorf("%d bytes: %+v, %v", len(meta), got, err)
	}
}
