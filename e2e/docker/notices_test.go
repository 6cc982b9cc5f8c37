//go:build e2e

package docker

import (
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

func (p *project) checkNotices(t *testing.T) {
	dir := t.TempDir()
	container := p.containers("balancer")[0]
	for _, file := range []string{"balancer", "comet", "THIRD-PARTY-NOTICES.txt"} {
		docker(t, "cp", container+":/"+file, dir)
	}
	proc.MustHaveNotices(t, dir, dir)
}
