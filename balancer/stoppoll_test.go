package balancer

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/valyala/fasthttp"
)

// byWay runs a test with requests on the fast path, and without.
func byWay(t *testing.T, test func(t *testing.T, fast bool)) {
	t.Run("fast", func(t *testing.T) {
		needsFastPath(t)
		test(t, true)
	})
	t.Run("handler", func(t *testing.T) { test(t, false) })
}

// retiring is a balancer whose connections live on for a request when it stops: stop
// returns when all of it has begun to.
func retiring(t *testing.T, fast bool, cfg Config, comets ...*fakeComet) (r *running, stop func()) {
	t.Helper()
	b, err := New(cfg, gossipOf(comets...))
	if err != nil {
		t.Fatal(err)
	}
	if !fast {
		b.fast = nil
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancelCause(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { b.Run(ctx) })
	wg.Go(func() { b.Serve(ctx, ln) })
	r = &running{Balancer: b, t: t, addr: ln.Addr().String(), url: "http://" + ln.Addr().String()}
	r.stop = sync.OnceFunc(func() { cancel(nil); wg.Wait() })
	t.Cleanup(r.stop)
	r.until("ready", b.Ready)
	if fast {
		for _, l := range b.fast.all {
			r.until("the loops run", func() bool { return l.events.Post(func() {}) })
		}
	}
	return r, func() {
		cancel(ErrHandedOver)
		r.until("it stops", b.isStopping)
		if !fast {
			return
		}
		r.until("the fast know", func() bool {
			know := make(chan bool, len(b.fast.all))
			b.fast.each(func(l *fastLoop) { know <- l.stopping })
			all := true
			for range b.fast.all {
				all = <-know && all
			}
			return all
		})
	}
}

const queued = `{"channel":"/news","data":"queued"}`

// What a comet writes in answer to a poll it has no more. A poll that comes while the
// balancer stops is not sent; with other messages it is, and its answer passed on.
func TestStopLosesNoPollThatComes(t *testing.T) {
	t.Parallel()
	byWay(t, func(t *testing.T, fast bool) {
		var polls, batches atomic.Int32
		a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			switch connects := strings.Contains(string(body), "/meta/connect"); {
			case connects && strings.Contains(string(body), "/chat"):
				batches.Add(1)
				fmt.Fprintf(w, `[%s,{"id":"p","channel":"/chat","successful":true},{"id":"1","channel":"/meta/connect","successful":true}]`, queued)
			case connects:
				polls.Add(1)
				fmt.Fprintf(w, `[%s,{"id":"1","channel":"/meta/connect","successful":true}]`, queued)
			default:
				io.WriteString(w, `[{"id":"p","channel":"/chat","successful":true}]`)
			}
		})
		b, stop := retiring(t, fast, quick(), a)
		poll, message := connect("1", a.clientID()), publish("p", a.clientID())
		batch := message[:len(message)-1] + "," + poll[1:]
		talk := func(conn net.Conn, br *bufio.Reader, body string) (*http.Response, string) {
			conn.SetDeadline(time.Now().Add(20 * time.Second))
			io.WriteString(conn, rawRequest(body))
			return httpAnswer(t, br)
		}
		one, other := b.connection(), b.connection()
		fromOne, fromOther := bufio.NewReader(one), bufio.NewReader(other)
		talk(one, fromOne, message)
		talk(other, fromOther, message)
		stop()
		res, got := talk(one, fromOne, poll)
		if !strings.Contains(got, `"successful":true`) || strings.Contains(got, "advice") || !res.Close {
			t.Errorf("the poll: closes %v, %s", res.Close, got)
		}
		if n := polls.Load(); n != 0 {
			t.Errorf("the comet got %d polls", n)
		}
		res, got = talk(other, fromOther, batch)
		if !strings.Contains(got, queued) || strings.Contains(got, "error") || !res.Close || batches.Load() != 1 {
			t.Errorf("the batch: closes %v, %s", res.Close, got)
		}
	})
}

// An answer that was on its way is passed on whatever its form.
func TestStopTakesAnyAnswer(t *testing.T) {
	t.Parallel()
	for form, pad := range map[string]int{"in chunks": 0, "long": upstream.MaxLoopAnswer} {
		t.Run(form, func(t *testing.T) {
			byWay(t, func(t *testing.T, fast bool) {
				var held atomic.Int32
				answer := fmt.Sprintf(`[%s,{"id":"1","channel":"/meta/connect","successful":true}]`, queued) + strings.Repeat(" ", pad)
				a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
					io.Copy(io.Discard, r.Body)
					held.Add(1)
					<-r.Context().Done()
					if pad > 0 {
						w.Header().Set("Content-Length", fmt.Sprint(len(answer)))
					}
					io.WriteString(w, answer[:10])
					w.(http.Flusher).Flush()
					io.WriteString(w, answer[10:])
				})
				b, stop := retiring(t, fast, quick(), a)
				got := make(chan *outcomeOf, 1)
				go func() {
					a, err := b.do(http.MethodPost, "/cometd", connect("1", a.clientID()))
					got <- &outcomeOf{a, err}
				}()
				b.until("the poll is held", func() bool { return held.Load() == 1 })
				stop()
				if g := <-got; g.err != nil || g.body != answer {
					t.Errorf("lost: %v", g)
				}
				b.until("no connection to the comet is kept", func() bool { return backendOf(b.comet(a)).up.Conns() == 0 })
			})
		})
	}
}

// outcomeOf is what became of a request.
type outcomeOf struct {
	*answer
	err error
}

// A comet that takes no notice of a client that goes away is asked for what waits, so
// that it holds no poll into whose answer it would write what comes next. What it has
// written into that is not lost either.
func TestStopAsksWhoKeepsAPoll(t *testing.T) {
	t.Parallel()
	const early, reply = `{"channel":"/news","data":"early"}`, `{"id":"1","channel":"/meta/connect","successful":true,"ext":{"ack":7}}`
	for _, way := range []string{"fast", "handler", "jsonp"} {
		for name, tc := range map[string]struct{ ext, last, want string }{
			"superseded":          {"", "", queued},
			"written":             {"", "[" + early + "," + reply + "]", early + "," + queued},
			"written, with acks":  {`"ext":{"ack":6},`, "[" + early + "," + reply + "]", queued},
			"no messages at all":  {"", "nothing", queued},
			"half of a last word": {"", "[" + early, queued},
			"written, compressed": {"", "[" + early + "," + reply + "]", early + "," + queued},
		} {
			t.Run(way+", "+name, func(t *testing.T) {
				t.Parallel()
				if way == "fast" {
					needsFastPath(t)
				}
				say := func(w http.ResponseWriter, r *http.Request, text string) {
					if way == "jsonp" {
						text = "/**/f(" + text + ")"
					}
					if r.Header.Get("Accept-Encoding") == "gzip" {
						w.Header().Set("Content-Encoding", "gzip")
						text = string(fasthttp.AppendGzipBytes(nil, []byte(text)))
					}
					w.Header().Set("Content-Length", fmt.Sprint(len(text)))
					io.WriteString(w, text)
					w.(http.Flusher).Flush()
				}
				var held atomic.Int32
				superseded, ended := make(chan struct{}), make(chan struct{})
				a := newFakeComet(t, "a", nil)
				a.serve(func(w http.ResponseWriter, r *http.Request) {
					text := r.URL.Query().Get("message")
					if way != "jsonp" {
						body, _ := io.ReadAll(r.Body)
						text = string(body)
					}
					if strings.Contains(text, `"advice":{"timeout":0}`) {
						close(superseded)
						<-ended // the balancer waits only a moment for the end of the first poll
						say(w, r, "["+queued+","+reply+"]")
						return
					}
					defer close(ended)
					held.Add(1)
					select { // as CometD's server in Jetty
					case <-superseded:
					case <-a.dead:
					}
					if tc.last == "" {
						w.WriteHeader(http.StatusInternalServerError)
						return
					}
					say(w, r, tc.last)
				})
				b, stop := retiring(t, way == "fast", quick(), a)
				poll := strings.Replace(connect("1", a.clientID()), `"channel"`, tc.ext+`"channel"`, 1)
				method, path := http.MethodPost, "/cometd"
				if way == "jsonp" {
					method, path, poll = http.MethodGet, "/cometd?jsonp=f&message="+url.QueryEscape(poll), ""
				}
				var headers []string
				if strings.Contains(name, "compressed") {
					headers = append(headers, "Accept-Encoding: gzip")
				}
				got := make(chan *outcomeOf, 1)
				go func() { a, err := b.do(method, path, poll, headers...); got <- &outcomeOf{a, err} }()
				b.until("the poll is held", func() bool { return held.Load() == 1 })
				stop()
				g := <-got
				if g.err != nil {
					t.Fatal(g.err)
				}
				begin := "["
				if way == "jsonp" {
					begin = "/**/f(["
				}
				if !strings.HasPrefix(g.body, begin+tc.want+`,{"id":"1"`) || strings.Count(g.body, "/meta/connect") != 1 {
					t.Errorf("answered %s", g.body)
				}
				if !strings.Contains(g.body, `"ack":7`) || strings.Contains(g.body, "advice") {
					t.Errorf("the reply is not that of the comet: %s", g.body)
				}
				b.until("no connection to the comet is kept", func() bool { return backendOf(b.comet(a)).up.Conns() == 0 })
			})
		}
	}
}

// A comet that does not answer then either keeps nobody: the session lives on.
func TestStopDoesNotWaitForAnAnswer(t *testing.T) {
	t.Parallel()
	byWay(t, func(t *testing.T, fast bool) {
		var held atomic.Int32
		a := newFakeComet(t, "a", nil)
		a.serve(func(http.ResponseWriter, *http.Request) { held.Add(1); <-a.dead })
		cfg := quick()
		cfg.StopTime = 3 * upstream.ReleaseTime // a third to end the poll, a third to answer the next
		b, stop := retiring(t, fast, cfg, a)
		got := make(chan *outcomeOf, 1)
		go func() {
			a, err := b.do(http.MethodPost, "/cometd", connect("1", a.clientID()))
			got <- &outcomeOf{a, err}
		}()
		b.until("the poll is held", func() bool { return held.Load() == 1 })
		stop()
		g := <-got
		if g.err != nil {
			t.Fatal(g.err)
		}
		b.until("the comet is asked again", func() bool { return held.Load() > 1 })
		if r := g.one(t); r.failed() || r.Advice != nil || held.Load() != 2 {
			t.Errorf("%s, after %d polls", g.body, held.Load())
		}
	})
}

func TestReleaseSteps(t *testing.T) {
	for _, c := range []struct {
		polls    int64
		stopTime time.Duration
		want     int
	}{
		{0, 5 * time.Second, 1}, {1, 5 * time.Second, 1}, {20, 5 * time.Second, 20}, {9000, 5 * time.Second, 50},
		{9000, 400 * time.Millisecond, 10}, {9000, time.Millisecond, 1},
	} {
		if got := releaseSteps(c.polls, c.stopTime); got != c.want {
			t.Errorf("%d polls, %v to stop: %d steps, want %d", c.polls, c.stopTime, got, c.want)
		}
	}
}

// Polls are let go one after the other, so that their clients do not all come back in the
// same moment.
//
// Serial: all of its polls must be let go within StopTime.
func TestStopSpreadsThePolls(t *testing.T) {
	byWay(t, func(t *testing.T, fast bool) {
		const polls = 40
		var held atomic.Int32
		a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
			io.Copy(io.Discard, r.Body)
			held.Add(1)
			<-r.Context().Done()
		})
		b, stop := retiring(t, fast, quick(), a)
		answered := make(chan *outcomeOf, polls)
		for i := range polls {
			go func() {
				a, err := b.do(http.MethodPost, "/cometd", connect(fmt.Sprint(i), a.clientID()))
				answered <- &outcomeOf{a, err}
			}()
		}
		b.until("the polls are held", func() bool { return held.Load() == polls && b.comet(a).Load.Held.Load() == polls })
		began := time.Now()
		stop()
		for range polls {
			if g := <-answered; g.err != nil || g.one(t).failed() {
				t.Errorf("%v", g)
			}
		}
		if took := time.Since(began); took < polls*releasePause/2 {
			t.Errorf("all were let go within %v", took)
		}
	})
}
