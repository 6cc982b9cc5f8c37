package testenv

import (
	"flag"
	"net/http"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"testing"

	"go.uber.org/goleak"

	"github.com/halleycomet/halley/internal/net/openfiles"
)

// parallelTests is how many parallel tests run at a time. They mostly wait, so go test's default of one for each
// processor leaves a small machine idle. Under the race detector they mostly compute, and would starve each other.
// They also share the process's limit on open files.
func parallelTests() int {
	n := max(16, runtime.GOMAXPROCS(0))
	if Race {
		n = max(6, runtime.GOMAXPROCS(0))
	}
	if limit := openfiles.Limit(); limit > 0 {
		n = min(n, max(1, limit/filesPerTest))
	}
	return n
}

// filesPerTest is how many files a test may have open without calling [NeedFiles].
const filesPerTest = 256

// SideBySide raises the number of parallel tests that run at a time, unless -parallel is given. TestMain calls it.
// It also removes the machine's HTTP proxy from the environment, which could not reach the servers of a test.
func SideBySide() {
	for _, name := range []string{"HTTP_PROXY", "http_proxy", "HTTPS_PROXY", "https_proxy"} {
		_ = os.Unsetenv(name) // It fails only for an invalid name.
	}
	// Closing an httptest.Server closes the idle connections of http.DefaultTransport, which can fail
	// another test's request.
	if shared, ok := http.DefaultTransport.(*http.Transport); ok {
		http.DefaultClient.Transport = shared.Clone()
	}
	if !isStrict() {
		debug.SetGCPercent(400) // Tests have small heaps, so the default spends a fifth of their time on collections.
	}
	flag.Parse()
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == "test.parallel" || f.Name == "test.fuzz" }) // fuzzers compute
	if !given {
		_ = flag.Set("test.parallel", strconv.Itoa(parallelTests())) // a number is accepted
	}
}

// lingering are goroutines of fasthttp. The first two last as long as the process; the others notice that
// their server or client has stopped only when their sleep ends.
var lingering = []goleak.Option{
	goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.updateServerDate.func1"),
	goleak.IgnoreAnyFunction("github.com/valyala/fasthttp/stackless.funcWorker"),
	goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.(*workerPool).Start.func2"),
	goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.(*HostClient).connsCleaner"),
	goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.(*Client).mCleaner"),
}

// Main is a TestMain: it runs the tests [SideBySide], and fails if they leave a goroutine behind.
func Main(m goleak.TestingM) {
	SideBySide()
	goleak.VerifyTestMain(m, lingering...)
}

// NoLeaks fails the test if a goroutine that starts from now on outlives it and its later cleanups. The test
// must not be parallel.
func NoLeaks(tb testing.TB) {
	tb.Helper()
	ignored := append(slices.Clone(lingering), goleak.IgnoreCurrent())
	tb.Cleanup(func() { goleak.VerifyNone(tb, ignored...) })
}
