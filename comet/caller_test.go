package comet

import (
	"testing"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/internal/web/endpoint"
)

// The API token still counts behind a proxy.
func TestOperatorBehindAProxy(t *testing.T) {
	t.Parallel()
	var ctx fasthttp.RequestCtx
	ctx.Request.Header.SetProtocol("HTTP/1.0")
	ctx.SetUserValue(endpoint.HasAPIToken{}, true)
	if got := callerOf(&ctx, ""); !got.is(callerOperator) {
		t.Errorf("the caller is %02b, want an operator", got)
	}
}
