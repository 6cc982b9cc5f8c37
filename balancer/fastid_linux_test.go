package balancer

import (
	"io"
	"net/http"
	"testing"
)

// A client is told one id of its request, whatever the comet says.
func TestFastPathAnswersWithOneID(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
		w.Header()["x-request-id"] = []string{"a", "b"}
		io.WriteString(w, r.Header.Get("X-Request-Id"))
	})
	cfg := quick()
	cfg.RequestIDHeader = "X-Request-Id"
	b := listing(t, cfg, a)
	got := b.post(publish("1", "x"))
	if ids := got.header["X-Request-Id"]; len(ids) != 1 || ids[0] != got.body || len(got.body) != 32 {
		t.Errorf("told %q, the comet %q", ids, got.body)
	}
	if b.fastAnswers() != 1 {
		t.Error("not by the lane")
	}
}
