//go:build e2e

package docker

import (
	"encoding/base64"
	"encoding/hex"
	"path/filepath"
	"strings"
)

// compiled adds the programs' packages from this machine's build cache, compiled as the Dockerfile would. The image's
// build uses an entry only if it has the same sources, so it still fails if it lacks a file. If the cache's layout
// changes, that build is only slower.
func (b *bundle) compiled(module string) {
	if b.err != nil {
		return
	}
	const format = "{{if .Export}}{{.BuildID}} {{.Export}}{{end}}"
	list, err := goOutput(module, "list", "-trimpath", "-deps", "-export", "-f", format, "./cmd/balancer", "./cmd/comet")
	b.err = err
	for line := range strings.Lines(string(list)) {
		id, archive, _ := strings.Cut(strings.TrimSpace(line), " ")
		// A build ID begins like the name of the entry that leads to the archive.
		action, _, _ := strings.Cut(id, "/")
		start, err := base64.RawURLEncoding.DecodeString(action)
		if err != nil || len(start) == 0 {
			continue
		}
		name := hex.EncodeToString(start)
		entries, _ := filepath.Glob(filepath.Join(archive, "..", "..", name[:2], name+"*-a"))
		for _, path := range append(entries, archive) {
			b.file(path, filepath.Join("tmp/go-build", filepath.Base(filepath.Dir(path)), filepath.Base(path)))
		}
	}
}
