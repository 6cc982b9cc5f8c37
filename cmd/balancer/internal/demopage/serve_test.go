package demopage

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// fleet is one comet, and what was done to it.
type fleet struct {
	done []string
	err  error
}

func (f *fleet) Comets() []Comet {
	return []Comet{{Name: "a", Label: "comet a", Tag: "aaaa", State: healthy, Running: true}}
}

func (f *fleet) do(what, name string) error {
	f.done = append(f.done, what+" "+name)
	return f.err
}
func (f *fleet) Kill(name string) error  { return f.do("kill", name) }
func (f *fleet) Drain(name string) error { return f.do("drain", name) }
func (f *fleet) Start(name string) error { return f.do("start", name) }

func newShow(t *testing.T, f *fleet, listed ...string) *Show {
	t.Helper()
	s, err := New(testenv.Context(t), Config{Fleet: f, Origins: listed, Cookie: bayeux.DefaultCookie(), URL: "http://127.0.0.1:0/cometd"}) // where nobody can listen
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// ask has a request answered: its status, or 0 where it is not the page's.
func ask(s *Show, method, host, path, origin string) (int, *fasthttp.Response) {
	var ctx fasthttp.RequestCtx
	ctx.Request.Header.SetMethod(method)
	ctx.Request.SetRequestURI(path)
	ctx.Request.Header.SetHost(host)
	if origin != "" {
		ctx.Request.Header.Set("Origin", origin)
	}
	if !s.Serve(&ctx) {
		return 0, nil
	}
	return ctx.Response.StatusCode(), &ctx.Response
}

// Commands are accepted from pages on an IP address or localhost. Other host names must be listed.
func TestWhoMayCommand(t *testing.T) {
	for _, c := range []struct {
		listed, host, origin string
		may                  bool
	}{
		{"", "127.0.0.1:8080", "http://127.0.0.1:8080", true},
		{"", "127.0.0.1:8080", "", true}, // no browser
		{"", "[::1]:8080", "http://[::1]:8080", true},
		{"", "192.168.1.5:8080", "http://192.168.1.5:8080", true},
		{"", "localhost:8080", "http://localhost:8080", true},
		{"", "localhost:8080", "http://127.0.0.1:8080", false},
		{"", "halley.localhost:8080", "http://halley.localhost:8080", true},
		{"", "LocalHost:8080", "http://localhost:8080", true},
		{"", "evillocalhost:8080", "http://evillocalhost:8080", false},
		{"", "localhost.evil.example", "http://localhost.evil.example", false},
		{"", "127.0.0.1.evil.example", "http://127.0.0.1.evil.example", false},
		{"", "evil.example:8080", "http://evil.example:8080", false},
		{"", "127.0.0.1:8080", "http://evil.example", false},
		{"", "127.0.0.1:8080", "null", false},
		{"http://show.example", "show.example", "http://show.example", true},
		{"http://show.example", "127.0.0.1:8080", "http://127.0.0.1:8080", true},
		{"http://show.example", "evil.example", "http://evil.example", false},
	} {
		f := &fleet{}
		status, answer := ask(newShow(t, f, strings.Fields(c.listed)...), "POST", c.host, "/demo/comets/a/kill", c.origin)
		if want := map[bool]int{true: 204, false: 403}[c.may]; status != want || (len(f.done) == 1) != c.may {
			t.Errorf("%+v: %d, %v", c, status, f.done)
		}
		if got := string(answer.Header.Peek("Access-Control-Allow-Origin")); (c.may && got != c.origin) || (!c.may && got != "") {
			t.Errorf("%+v: Access-Control-Allow-Origin %q", c, got)
		}
		// A page that may not send commands gets no CORS header, so it cannot read either.
		status, answer = ask(newShow(t, f, strings.Fields(c.listed)...), "GET", c.host, "/demo/state", c.origin)
		if got := string(answer.Header.Peek("Access-Control-Allow-Origin")); status != 200 || (c.may && got != c.origin) || (!c.may && got != "") {
			t.Errorf("%+v: the state: %d, Access-Control-Allow-Origin %q", c, status, got)
		}
	}
}

// Any page can have a browser ask for something by GET, with an image or a link. So that does nothing.
func TestNoCommandByGET(t *testing.T) {
	f := &fleet{}
	s := newShow(t, f)
	close(s.ended)
	for _, path := range []string{"comets/a/kill", "comets/a/drain", "comets/a/start", "clients?more=1", "move?from=b"} {
		for _, method := range []string{"GET", "HEAD"} {
			status, answer := ask(s, method, "127.0.0.1", "/demo/"+path, "")
			if cookie := answer.Header.Peek("Set-Cookie"); status != 404 || len(f.done) != 0 || len(cookie) != 0 {
				t.Errorf("%s %s: %d, %v, cookie %q", method, path, status, f.done, cookie)
			}
		}
	}
}

// No other site can show the page in a frame and have somebody click on it, and no text is taken for a script.
func TestThePageIsGuarded(t *testing.T) {
	s := newShow(t, &fleet{})
	for path := range pageFiles {
		_, answer := ask(s, "GET", "127.0.0.1", path, "")
		if policy := string(answer.Header.Peek("Content-Security-Policy")); !strings.Contains(policy, "default-src 'self';") || !strings.Contains(policy, "frame-ancestors 'none'") {
			t.Errorf("%s: Content-Security-Policy %q", path, policy)
		}
		if got := string(answer.Header.Peek("X-Content-Type-Options")); got != "nosniff" {
			t.Errorf("%s: X-Content-Type-Options %q", path, got)
		}
		if got := string(answer.Header.Peek("Cache-Control")); got != "no-cache" { // else an old script would meet a new page
			t.Errorf("%s: Cache-Control %q", path, got)
		}
	}
	for _, path := range []string{"/demo/state", "/demo/comets"} {
		if _, answer := ask(s, "GET", "127.0.0.1", path, ""); string(answer.Header.Peek("Cache-Control")) != "no-store" {
			t.Errorf("%s: %s", path, answer.Header.String())
		}
	}
}

// Other paths are left to the balancer, and each refusal has its own status.
func TestPaths(t *testing.T) {
	f := &fleet{}
	s := newShow(t, f)
	close(s.ended) // nobody brings clients any more
	for request, want := range map[string]int{
		"GET /": 200, "HEAD /": 200, "GET /demo/page.js": 200, "GET /demo/comets": 200, "GET /demo/state": 200,
		"GET /other": 0, "POST /": 0, "GET /demo": 0,
		"GET /demo/none": 404, "POST /demo/comets/a/tickle": 404, "POST /demo/clients": 400, "POST /demo/clients?more=1000": 400,
		"POST /demo/clients?more=-1": 400, "POST /demo/clients?more=121": 400, "POST /demo/clients?more=120": 503,
	} {
		method, path, _ := strings.Cut(request, " ")
		if got, _ := ask(s, method, "127.0.0.1", path, ""); got != want {
			t.Errorf("%s: %d, want %d", request, got, want)
		}
	}
	for _, c := range []struct {
		err  error
		want int
	}{{ErrNoComet, 404}, {fmt.Errorf("%w: it is down", ErrNotNow), 409}, {errors.New("x"), 500}} {
		f.err = c.err
		if got, answer := ask(s, "POST", "127.0.0.1", "/demo/comets/a/drain", ""); got != c.want || string(answer.Body()) != c.err.Error() {
			t.Errorf("%v: %d %s", c.err, got, answer.Body())
		}
	}
}

// Buttons that are pressed in a row are one fault, and so is what ends by itself at nearly the same time.
func TestFaults(t *testing.T) {
	s := newShow(t, &fleet{})
	s.runCommand("a", "kill")
	s.runCommand("a", "drain")
	if s.fault.number != 1 || s.fault.description != "comet a was killed, comet a was drained" {
		t.Errorf("%+v", s.fault)
	}
	s.fleet.(*fleet).err = ErrNotNow
	s.runCommand("a", "kill")
	if s.fault.description != "comet a was killed, comet a was drained" {
		t.Errorf("what was refused counts: %+v", s.fault)
	}
	if now := time.Now(); s.recordCometLoss(now) != 1 || s.recordCometLoss(now.Add(lossWindow-1)) != 1 || s.recordCometLoss(now.Add(2*lossWindow-2)) != 1 || s.recordCometLoss(now.Add(4*lossWindow)) != 2 || s.fault.description != "" {
		t.Errorf("%+v", s.fault)
	}
	s.fleet.(*fleet).err = nil
	s.runCommand("b", "drain")
	if s.fault.number != 3 || s.fault.description != "b was drained" { // it has come just now
		t.Errorf("%+v", s.fault)
	}
}

// A number that is missing is missed, one that comes twice is not, and a later fault begins anew.
func TestWhatAClientMissed(t *testing.T) {
	s := newShow(t, &fleet{})
	v, other := s.newVisitor(), s.newVisitor()
	hear := func(numbers ...int) {
		for _, n := range numbers {
			v.countNumber(&bayeux.Message{Channel: numbersChannel, Data: bayeux.RawJSON(fmt.Sprint(n))})
		}
	}
	v.session = "aaaa1"
	v.markConnected()
	other.markConnected()
	hear(7, 8, 8, 9)
	v.countNumber(&bayeux.Message{Channel: "/chat/demo", Data: bayeux.RawJSON("1000")})
	kind := func() transportReport { return s.currentState().Fault.Kinds[0] }
	if k := kind(); k.Hit != 0 {
		t.Errorf("before anything has happened: %+v", k)
	}
	v.markDisconnected()
	if v.connected {
		t.Error("it is there still")
	}
	if k := kind(); k.Transport != "websocket" || k.Clients != 1 || k.Hit != 1 || k.Away != 1 {
		t.Errorf("away: %+v", k)
	}
	v.markConnected()
	hear(12, 11, 13)
	if k := kind(); k.Away != 0 || k.Missed != 2 || k.Median <= 0 || k.Worst != k.Median {
		t.Errorf("back: %+v", k)
	}
	if c := s.currentState().Clients[0]; c.Comet != "a" || c.Got != 7 {
		t.Errorf("%+v", c)
	}
	v.markDisconnected() // the same fault hits it again
	v.markConnected()
	hear(15)
	if k := kind(); k.Hit != 1 || k.Missed != 3 {
		t.Errorf("hit twice: %+v", k)
	}
	s.recordAction("another")
	if k := kind(); k.Hit != 0 || k.Missed != 0 {
		t.Errorf("after another fault: %+v", k)
	}
	if other := s.currentState().Fault.Kinds[1]; other.Transport != "long-polling" || other.Hit != 0 {
		t.Errorf("%+v", other)
	}
	for range 2 * maxVisitors {
		s.newVisitor()
	}
	if n := len(s.visitors); n != maxVisitors {
		t.Errorf("%d clients", n)
	}
}

// Actions within two seconds are one fault, whose description has a bounded length.
func TestWhenAFaultIsAnother(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		s := newShow(t, &fleet{})
		s.recordAction("one")
		time.Sleep(actionWindow - 1)
		s.recordAction("two")
		if s.fault.number != 1 || s.fault.description != "one, two" {
			t.Errorf("in a row: %+v", s.fault)
		}
		time.Sleep(actionWindow)
		s.recordAction("three")
		if s.fault.number != 2 || s.fault.description != "three" {
			t.Errorf("after a while: %+v", s.fault)
		}
		for range 1000 {
			s.recordAction("one more")
			if n := len(s.fault.description); n > 600 {
				t.Fatalf("%d bytes", n)
			}
		}
	})
}

// The report has the median and the longest time that clients were without a comet.
func TestHowLongClientsWereAway(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		s := newShow(t, &fleet{})
		for range 6 { // every other one over long-polling
			v := s.newVisitor()
			v.session = "aaaa1"
			v.markConnected()
		}
		s.recordAction("a fault")
		for _, v := range s.visitors {
			v.markDisconnected()
		}
		if c := s.currentState().Clients[0]; c.Comet != "" {
			t.Errorf("a client that is away has a comet: %+v", c)
		}
		began := time.Now()
		for _, back := range []struct {
			client int
			after  time.Duration
		}{{4, time.Second}, {0, 2 * time.Second}, {2, 9 * time.Second}} {
			time.Sleep(time.Until(began.Add(back.after)))
			v := s.visitors[back.client]
			v.markDisconnected() // another try has failed
			v.markConnected()
			time.Sleep(100 * time.Millisecond)
			v.markConnected() // another connect was answered
			v.countNumber(&bayeux.Message{Channel: numbersChannel, Data: bayeux.RawJSON("70")})
		}
		want := []transportReport{
			{Transport: "websocket", Clients: 3, Hit: 3, Median: 2000, Worst: 9000}, // numbers before a client's first do not count as missed
			{Transport: "long-polling", Clients: 3, Hit: 3, Away: 3},
		}
		if got := s.currentState().Fault.Kinds; !slices.Equal(got, want) {
			t.Errorf("%+v, want %+v", got, want)
		}
	})
}

// Clients come by their number, and leave when nobody has looked at them for ten minutes.
func TestClientsLeaveWhenNobodyLooks(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		s := newShow(t, &fleet{})
		ctx, cancel := context.WithCancel(testenv.Context(t))
		ended := make(chan error, 1)
		go func() { ended <- s.Run(ctx) }()
		press := func(path string) {
			t.Helper()
			if status, _ := ask(s, "POST", "127.0.0.1", "/demo/"+path, ""); status != 204 {
				t.Errorf("%s: %d", path, status)
			}
			synctest.Wait()
		}
		count := func() int {
			s.mu.Lock()
			defer s.mu.Unlock()
			return len(s.visitors)
		}
		press("clients?more=2")
		press("clients?more=1")
		if n := len(s.currentState().Clients); n != 3 {
			t.Errorf("%d clients have come", n)
		}
		time.Sleep(visitorIdleTimeout - time.Second)
		if n := count(); n != 3 {
			t.Errorf("%d clients while somebody may look still", n)
		}
		time.Sleep(2 * time.Minute)
		if n := count(); n != 0 {
			t.Errorf("%d clients when nobody looks", n)
		}
		press("clients?more=1")
		press("clients?more=0")
		if count() != 0 {
			t.Error("one stays when all are to leave")
		}
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

func TestOwnURL(t *testing.T) {
	for at, want := range map[string]string{"0.0.0.0:80": "http://127.0.0.1:80/x", "[::]:80": "http://127.0.0.1:80/x", "10.0.0.1:81": "http://10.0.0.1:81/x", "[::1]:82": "http://[::1]:82/x"} {
		if got := OwnURL("http", addr(at), "/x"); got != want {
			t.Errorf("%s: %s, want %s", at, got, want)
		}
	}
}

type addr string

func (addr) Network() string  { return "tcp" }
func (a addr) String() string { return string(a) }

// A proxy may serve the page under a prefix, so its files must be named relative to it.
func TestPageNamesItsFilesRelatively(t *testing.T) {
	t.Parallel()
	page, err := files.ReadFile("page/index.html")
	if err != nil {
		t.Fatal(err)
	}
	if found := regexp.MustCompile(`(src|href)="/.*`).Find(page); found != nil {
		t.Errorf("%s", found)
	}
}
