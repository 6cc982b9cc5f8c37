package oort

import (
	"testing"

	"github.com/valyala/fasthttp"
	"go.uber.org/goleak"
)

// fasthttp's worker pool sleeps out its last period after its server has been shut down, and
// its clock runs for good.
func TestMain(m *testing.M) {
	new(fasthttp.ResponseHeader).Header() // starts that clock, which must not happen in a bubble
	goleak.VerifyTestMain(m,
		goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.(*workerPool).Start.func2"),
		goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.updateServerDate.func1"))
}
