package balancer

import (
	"os"
	"testing"

	"go.uber.org/goleak"
)

// withoutFastPath has everything go by the handler, which must be able to do everything: the suite passes both ways.
var withoutFastPath = os.Getenv("HALLEY_TEST_FASTPATH") == "off"

// byHandler is the balancer without its fast path, where the suite runs so.
func byHandler(b *Balancer) {
	if withoutFastPath {
		b.fast = nil
	}
}

func TestMain(m *testing.M) {
	status := m.Run()
	closeTestClient()
	if status == 0 {
		// fasthttp keeps one goroutine for the Date header and some that compress for the life
		// of the process, and the one that tidies up its workers notices a stop when its sleep
		// ends.
		err := goleak.Find(
			goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.updateServerDate.func1"),
			goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.(*workerPool).Start.func2"),
			goleak.IgnoreAnyFunction("github.com/valyala/fasthttp/stackless.funcWorker"),
		)
		if err != nil {
			println(err.Error())
			status = 1
		}
	}
	os.Exit(status)
}
