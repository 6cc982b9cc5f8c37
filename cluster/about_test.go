package cluster

import (
	"strings"
	"testing"
)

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
