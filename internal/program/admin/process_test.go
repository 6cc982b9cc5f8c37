package admin

import (
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/halleycomet/halley/internal/program/cli"
)

func TestRegistryCountsDroppedLogLines(t *testing.T) {
	t.Parallel()
	if n, err := testutil.GatherAndCount(NewRegistry(), "halley_log_lines_dropped_total", "halley_build_info"); n != 2 || err != nil {
		t.Errorf("found %d of 2 metrics: %v", n, err)
	}
}

func TestBuildInfo(t *testing.T) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(buildInfo())
	want := "# HELP halley_build_info Always 1. The labels are the version of the program and of the Go toolchain that built it.\n" +
		"# TYPE halley_build_info gauge\n" +
		`halley_build_info{goversion="` + runtime.Version() + `",version="` + cli.Version() + `"} 1` + "\n"
	if err := testutil.GatherAndCompare(registry, strings.NewReader(want)); err != nil {
		t.Error(err)
	}
	docs, err := os.ReadFile("../../../docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(docs), "`halley_build_info{version,goversion}`") {
		t.Error("docs/reference/metrics.md does not have halley_build_info")
	}
}
