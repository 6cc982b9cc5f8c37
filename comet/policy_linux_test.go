package comet

import (
	"fmt"
	"net"
	"reflect"
	"testing"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/comet/internal/park"
)

// A policy may wait, so its request must not count among the few that workers serve at a time. From outside, that would
// show only as a delay of milliseconds, so this looks at the worker.
func TestPolicyFreesItsWorker(t *testing.T) {
	t.Parallel()
	s := newServer(t, nil)
	conns, freed := make(chan *park.Conn, 1), make(chan bool, 1)
	s.SetPolicy(strict{publish: func(*Session, string, *Message) Decision {
		worker := reflect.ValueOf(<-conns).Elem().FieldByName("worker")
		freed <- !worker.IsNil() && worker.Elem().FieldByName("blocked").Bool()
		return Allow()
	}})
	own, dial := listen(t)
	f := serve(t, s, own, dial)
	id := f.handshake()

	ln, dial := listen(t)
	server := &fasthttp.Server{Handler: func(ctx *fasthttp.RequestCtx) {
		if ctx.QueryArgs().Has("publish") {
			conns <- park.ConnOf(ctx)
		}
		f.Handler(ctx)
	}}
	served := make(chan error, 1)
	go func(ln net.Listener) { served <- server.Serve(ln) }(f.Parking(server, ln))
	defer func() {
		ln.Close()
		<-served
	}()
	f.client.CloseIdleConnections()
	f.waitResting(0)
	f.dial = dial
	conn, r := f.raw()
	rawConnect(t, conn, id)
	hear(t, r)
	f.waitResting(1) // only a connection that comes back gets a worker
	body := fmt.Sprintf(`[{"channel":"/x","data":1,"clientId":%q}]`, id)
	fmt.Fprintf(conn, "POST /cometd?publish HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
	if !receive(t, "the policy", freed) {
		t.Error("the policy runs in a worker that is not known to wait")
	}
	hear(t, r)
}
