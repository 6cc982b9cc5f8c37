//go:build unix

package chaos

import (
	"testing"
	"time"
)

func TestRunWhoseLastLinesHaveArrivedDoesNotUseUpItsGrace(t *testing.T) {
	t.Parallel()
	cfg := realClientsConfig(t, "cat")
	began := time.Now()
	mustRun(t, cfg)
	if took := time.Since(began); took >= cfg.Grace {
		t.Errorf("the run took %v, want less than its grace of %v", took, cfg.Grace)
	}
}
