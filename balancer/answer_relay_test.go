package balancer

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// echo answers with what it reads, while it reads. Reads says how each request ended.
func echo(reads chan<- error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		c := http.NewResponseController(w)
		c.EnableFullDuplex()
		if r.ContentLength > 0 {
			w.Header().Set("Content-Length", fmt.Sprint(r.ContentLength))
		}
		c.Flush()
		buf := make([]byte, 16<<10)
		for {
			n, err := r.Body.Read(buf)
			if n > 0 {
				if _, err := w.Write(buf[:n]); err != nil {
					reads <- err
					return
				}
				c.Flush()
			}
			if err != nil {
				if err == io.EOF {
					err = nil
				}
				reads <- err
				return
			}
		}
	}
}

// waitUntilIdle waits until nothing is left of the requests.
func (r *testBalancer) waitUntilIdle(a *fakeComet) {
	r.t.Helper()
	c := r.comet(a)
	r.until("nothing is left", func() bool {
		return resourcesOf(c).pool.NumConns() == resourcesOf(c).pool.NumIdle() && c.Load.Busy.Load() == 0 && r.clients.len() == 0
	})
}

// A body larger than all socket buffers is echoed while it is sent, in bounded memory.
func TestStreamingEcho(t *testing.T) {
	size := int64(testenv.Rounds(12, 32) << 20)
	for name, length := range framings {
		t.Run(name, func(t *testing.T) {
			reads := make(chan error, 1)
			a := newFakeComet(t, "a", echo(reads))
			cfg := quickConfig()
			cfg.CheckInterval = time.Hour // health checks allocate too
			b := startWithComets(t, cfg, a)
			want := sha256.New()
			io.CopyN(want, &endlessBody{}, size)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			c := openDuplex(b, length(size))
			var wg sync.WaitGroup
			wg.Go(func() {
				if _, err := io.CopyN(c.body, &endlessBody{}, size); err != nil {
					t.Error(err)
				}
				c.end()
			})
			resp, got := c.answer(), sha256.New()
			n, err := io.Copy(got, resp.Body)
			wg.Wait()
			if err != nil || n != size || string(got.Sum(nil)) != string(want.Sum(nil)) {
				t.Errorf("%d of %d bytes came back, %v", n, size, err)
			}
			if err := <-reads; err != nil {
				t.Errorf("the comet: %v", err)
			}
			runtime.ReadMemStats(&after)
			if grew := after.TotalAlloc - before.TotalAlloc; grew > 8<<20 && !poolsAllocate {
				t.Errorf("%d MiB were allocated for %d MiB there and back", grew>>20, size>>20)
			}
			c.Close()
			b.waitUntilIdle(a)
		})
	}
}

// Each side can wait for the other's data before it sends more.
func TestConversation(t *testing.T) {
	t.Parallel()
	for name, length := range framings {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				reads := make(chan error, 1)
				a := newFakeComet(t, "a", echo(reads))
				b := startWithComets(t, quickConfig(), a)
				const times, size = 20, 10 << 10
				c := openDuplex(b, length(times*size))
				said, heard := make([]byte, size), make([]byte, size)
				for i := range times {
					(&endlessBody{n: int64(i)}).Read(said)
					if _, err := c.body.Write(said); err != nil {
						t.Fatal(err)
					}
					if i == 0 {
						c.answer()
					}
					if _, err := io.ReadFull(c.resp.Body, heard); err != nil || string(heard) != string(said) {
						t.Fatalf("turn %d: %v", i, err)
					}
				}
				c.end()
				if n, err := c.resp.Body.Read(heard); n != 0 || err != io.EOF {
					t.Errorf("at the end: %d bytes, %v", n, err)
				}
				if err := <-reads; err != nil {
					t.Errorf("the comet: %v", err)
				}
				c.Close()
				b.waitUntilIdle(a)
			})
		})
	}
}

// cutLingeringShort closes a connection from which the balancer would go on reading for lingerTime. In virtual time, that wait
// costs nothing, so the balancer must end the connection itself there.
func cutLingeringShort(t *testing.T, c *duplexConn) {
	if !testenv.Virtual(t) {
		c.Close()
	}
}

// An answer that ends before the body does: the client gets it whole and at once. Only a refusal ends both connections.
func TestAnswerWithoutTheBody(t *testing.T) {
	t.Parallel()
	answers := map[string]string{
		"refused":   "HTTP/1.1 413 Too Large\r\nContent-Length: 4\r\n\r\nmuch",
		"no answer": "HTTP/1.1 204 No Content\r\n\r\n",
		"chunked":   "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nmuch\r\n0\r\n\r\n",
		"long":      "HTTP/1.1 200 OK\r\nContent-Length: 1000000\r\n\r\n" + strings.Repeat("much", 250_000),
	}
	for name, length := range framings {
		for what, answer := range answers {
			t.Run(name+", "+what, func(t *testing.T) {
				testenv.Run(t, func(t *testing.T) {
					ended := make(chan struct{})
					a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
						conn, rw := hijack(w)
						defer conn.Close()
						go io.WriteString(conn, answer)
						io.Copy(io.Discard, rw) // until the balancer ends it
						close(ended)
					})
					b := startWithComets(t, quickConfig(), a)
					c := openDuplex(b, length(1<<40))
					sent := make(chan struct{})
					go func() { io.Copy(c.body, &flood{t: t}); close(sent) }()
					began := time.Now()
					resp := c.answer()
					got, err := io.ReadAll(resp.Body)
					_, want, _ := strings.Cut(answer, "\r\n\r\n")
					if what == "chunked" {
						want = "much"
					}
					if err != nil || string(got) != want || resp.Close != (what == "refused") || resp.Status[:3] != answer[9:12] {
						t.Errorf("%s, %d bytes, close %v, %v", resp.Status, len(got), resp.Close, err)
					}
					if took := time.Since(began); took > testenv.Bound(2*time.Second) {
						t.Errorf("it took %v", took)
					}
					if what != "refused" {
						c.Close()
					}
					<-ended
					cutLingeringShort(t, c)
					<-sent
					b.waitUntilIdle(a)
				})
			})
		}
	}
}

// A server may confirm an upload at once, and then go on reading it. Afterwards the client's connection serves its next request.
func TestConfirmedUploadArrivesWhole(t *testing.T) {
	t.Parallel()
	for name, length := range framings {
		for _, answer := range []string{
			"HTTP/1.1 202 Accepted\r\nContent-Length: 2\r\n\r\nok", "HTTP/1.1 201 Created\r\nConnection: close\r\nContent-Length: 0\r\n\r\n",
			"HTTP/1.1 204 No Content\r\n\r\n", chunkedHead + "2\r\nok\r\n0\r\n\r\n",
		} {
			t.Run(name+", "+answer[9:12], func(t *testing.T) {
				testenv.Run(t, func(t *testing.T) {
					const first, size = 100 << 10, 1 << 20
					arrived := make(chan int64, 1)
					b := startWithComets(t, quickConfig(), newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
						if r.Method == http.MethodGet {
							return
						}
						conn, rw := hijack(w)
						defer conn.Close()
						io.WriteString(conn, answer)
						body := io.LimitReader(rw, size)
						if r.ContentLength < 0 {
							body = httputil.NewChunkedReader(rw)
						}
						n, _ := io.Copy(io.Discard, body)
						arrived <- n
					}))
					c := openDuplex(b, length(size))
					c.body.Write(make([]byte, first))
					if _, err := io.ReadAll(c.answer().Body); err != nil {
						t.Fatal(err)
					}
					c.body.Write(make([]byte, size-first))
					c.end()
					if n := <-arrived; n != size {
						t.Errorf("the server has %d of %d bytes", n, size)
					}
					if err := getsAppResponse(t, c); err != nil {
						t.Errorf("the next request: %v", err)
					}
				})
			})
		}
	}
}

func TestLostServerEndsAConfirmedUpload(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		a := newFakeComet(t, "a", func(w http.ResponseWriter, _ *http.Request) {
			conn, _ := hijack(w)
			defer conn.Close()
			io.WriteString(conn, "HTTP/1.1 202 Accepted\r\nContent-Length: 0\r\n\r\n")
			<-t.Context().Done()
		})
		b := startWithComets(t, quickConfig(), a)
		c := openDuplex(b, 1<<40)
		defer c.Close()
		go io.Copy(c.body, &flood{t: t})
		c.answer()
		time.Sleep(time.Second)
		b.interruptForOutage(b.comet(a), upstream.Lost)
		time.Sleep(time.Millisecond)
		if n := b.comet(a).Load.Busy.Load(); n != 0 {
			t.Errorf("the server's load is still %d", n)
		}
	})
}

// What the client sends after the server has stopped reading must not be taken for its next request.
func TestUploadThatItsServerLeavesEndsTheConnection(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		mayClose, hasClosed := make(chan struct{}), make(chan struct{})
		a := newFakeComet(t, "a", func(w http.ResponseWriter, _ *http.Request) {
			conn, _ := hijack(w)
			io.WriteString(conn, "HTTP/1.1 202 Accepted\r\nContent-Length: 0\r\n\r\n")
			<-mayClose
			resetConn(conn)
			close(hasClosed)
		})
		b := startWithComets(t, quickConfig(), a)
		const request = "GET /inside HTTP/1.1\r\nHost: h\r\n\r\n"
		c := openDuplex(b, 1<<30)
		io.WriteString(c, strings.Repeat(request, 2000))
		c.answer()
		close(mayClose)
		<-hasClosed // The balancer learns of that by its next write, so the kernel must not have taken all bytes before.
		io.WriteString(c, strings.Repeat(request, 50_000))
		isClosedByPeer(t, c)
		if n := a.requests(); n != 1 {
			t.Errorf("the server has got %d requests, want 1", n)
		}
	})
}

// An answer comes while the client pauses within its body.
func TestAnswerWithinAPause(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
			c := http.NewResponseController(w)
			c.EnableFullDuplex() // or net/http would wait for the body
			w.Header().Set("Content-Length", "0")
			w.WriteHeader(http.StatusForbidden)
			c.Flush()
		})
		b := startWithComets(t, quickConfig(), a)
		c := openDuplex(b, -1)
		io.WriteString(c.body, "hello")
		if resp := c.answer(); resp.StatusCode != http.StatusForbidden || !resp.Close {
			t.Errorf("%s, close %v", resp.Status, resp.Close)
		}
		if n, err := c.Read(make([]byte, 1)); n != 0 || !errors.Is(err, io.EOF) {
			t.Errorf("then %d bytes, %v", n, err)
		}
		b.waitUntilIdle(a)
	})
}

// If one side disconnects midway, the other is disconnected too, and a partial body or answer never looks complete.
func TestDuplexIsCutShort(t *testing.T) {
	t.Parallel()
	for name, length := range framings {
		begin := func(t *testing.T, cfg Config) (*testBalancer, *fakeComet, *duplexConn, chan error) {
			reads := make(chan error, 1)
			a := newFakeComet(t, "a", echo(reads))
			b := startWithComets(t, cfg, a)
			c := openDuplex(b, length(1<<30))
			c.body.Write(make([]byte, 20<<10))
			c.answer()
			if _, err := io.CopyN(io.Discard, c.resp.Body, 20<<10); err != nil {
				t.Fatal(err)
			}
			return b, a, c, reads
		}
		t.Run(name+", client resets", func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				b, a, c, reads := begin(t, quickConfig())
				resetConn(c.Conn)
				if err := <-reads; err == nil {
					t.Error("the comet took it for a whole")
				}
				b.waitUntilIdle(a)
			})
		})
		t.Run(name+", client ends its half", func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				b, a, c, reads := begin(t, quickConfig())
				c.Conn.(testenv.Conn).CloseWrite()
				if err := <-reads; err == nil {
					t.Error("the comet took it for a whole")
				}
				if _, err := io.Copy(io.Discard, c.resp.Body); err == nil {
					t.Error("the client took it for a whole")
				}
				b.waitUntilIdle(a)
			})
		})
		t.Run(name+", comet dies", func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				b, a, c, _ := begin(t, quickConfig())
				a.kill()
				if _, err := io.Copy(io.Discard, c.resp.Body); err == nil {
					t.Error("the client took it for a whole")
				}
				b.waitUntilIdle(a)
			})
		})
		t.Run(name+", client takes nothing", func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				cfg := quickConfig()
				cfg.Limits.WriteTimeout = 100 * time.Millisecond
				b, a, c, reads := begin(t, cfg)
				sent := make(chan struct{})
				go func() { io.Copy(c.body, &flood{t: t}); close(sent) }()
				if err := <-reads; err == nil {
					t.Error("the comet took it for a whole")
				}
				cutLingeringShort(t, c)
				<-sent
				b.waitUntilIdle(a)
			})
		})
		t.Run(name+", both are silent", func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				cfg := quickConfig()
				cfg.Limits.ConnectTimeout = time.Second // this also limits the first echo
				b, a, c, reads := begin(t, cfg)
				if err := <-reads; err == nil {
					t.Error("the comet took it for a whole")
				}
				if _, err := io.Copy(io.Discard, c.resp.Body); err == nil {
					t.Error("the client took it for a whole")
				}
				b.waitUntilIdle(a)
			})
		})
		t.Run(name+", the balancer stops", func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				cfg := quickConfig()
				cfg.StopTime = 50 * time.Millisecond
				b, _, c, reads := begin(t, cfg)
				b.stop()
				if err := <-reads; err == nil {
					t.Error("the comet took it for a whole")
				}
				if _, err := io.Copy(io.Discard, c.resp.Body); err == nil {
					t.Error("the client took it for a whole")
				}
			})
		})
	}
}

// In a full-duplex request, traffic in one direction keeps the silent direction from timing out.
func TestListenersMayBeSilentForLong(t *testing.T) {
	limits := DefaultConfig().Limits
	seconds := int64(3 * max(limits.ReadTimeout, limits.UpstreamTimeout, limits.ConnectTimeout) / time.Second)
	tick := func(each func() error) error {
		for range seconds {
			time.Sleep(time.Second)
			if err := each(); err != nil {
				return err
			}
		}
		return nil
	}
	const size = 1 << 10
	t.Run("client", func(t *testing.T) {
		testenv.NeedVirtualTime(t)
		testenv.Run(t, func(t *testing.T) {
			v := newVirtualNet(t)
			c := v.talk(func(w http.ResponseWriter, r *http.Request) {
				c, one := http.NewResponseController(w), make([]byte, size)
				c.EnableFullDuplex()
				io.ReadFull(r.Body, one)
				tick(func() error { w.Write(one); return c.Flush() })
				io.Copy(w, r.Body)
			})
			c.body.Write(make([]byte, size))
			if got, err := io.CopyN(io.Discard, c.answer().Body, seconds*size); err != nil {
				t.Fatalf("%d bytes, %v", got, err)
			}
			io.WriteString(c.body, "bye")
			c.end()
			if rest, err := io.ReadAll(c.resp.Body); string(rest) != "bye" || err != nil {
				t.Errorf("%q %v", rest, err)
			}
		})
	})
	for what, early := range map[string]bool{"comet": true, "comet without an answer yet": false} {
		t.Run(what, func(t *testing.T) {
			testenv.NeedVirtualTime(t)
			testenv.Run(t, func(t *testing.T) {
				v := newVirtualNet(t)
				c := v.talk(func(w http.ResponseWriter, r *http.Request) {
					if early {
						c := http.NewResponseController(w)
						c.EnableFullDuplex()
						c.Flush()
					}
					n, err := io.Copy(io.Discard, r.Body)
					fmt.Fprint(w, n, err)
				})
				if err := tick(func() error { _, err := c.body.Write(make([]byte, size)); return err }); err != nil {
					t.Fatal(err)
				}
				c.end()
				got, err := io.ReadAll(c.answer().Body)
				if want := fmt.Sprint(seconds*size, error(nil)); string(got) != want || err != nil {
					t.Errorf("%q %v, want %q", got, err, want)
				}
			})
		})
	}
}

const (
	evil = "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nevil"
	okay = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n"
)

// hostileAnswers can be read in several ways, or as more than one answer.
var hostileAnswers = []struct {
	name, method, answer string
	want                 string // how the client's answer begins
}{
	{"more than one answer", "GET", tapAnswer + evil, okay},
	{"bytes behind the answer", "GET", tapAnswer + "evil", okay},
	{"two lengths", "GET", "HTTP/1.1 200 OK\r\nContent-Length: 2\r\nContent-Length: 47\r\n\r\nok" + evil, "HTTP/1.1 502 "},
	{"two lengths in one", "GET", "HTTP/1.1 200 OK\r\nContent-Length: 2, 2\r\n\r\nok" + evil, "HTTP/1.1 502 "},
	{"a length and chunks", "GET", "HTTP/1.1 200 OK\r\nContent-Length: 2\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n" + evil, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n"},
	{"chunks and a length", "GET", "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nContent-Length: 2\r\n\r\n2\r\nok\r\n0\r\n\r\n" + evil, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n"},
	{"a length with a plus", "GET", "HTTP/1.1 200 OK\r\nContent-Length: +2\r\n\r\nok" + evil, "HTTP/1.1 502 "},
	{"a negative length", "GET", "HTTP/1.1 200 OK\r\nContent-Length: -2\r\n\r\nok" + evil, "HTTP/1.1 502 "},
	{"a length above 64 bits", "GET", "HTTP/1.1 200 OK\r\nContent-Length: 18446744073709551618\r\n\r\nok" + evil, "HTTP/1.1 502 "},
	{"an unknown coding", "GET", "HTTP/1.1 200 OK\r\nTransfer-Encoding: xchunked\r\nContent-Length: 2\r\n\r\nok" + evil, "HTTP/1.1 502 "},
	{"a coding, and a space before the colon", "GET", "HTTP/1.1 200 OK\r\nTransfer-Encoding : chunked\r\nContent-Length: 2\r\n\r\n2\r\nok\r\n0\r\n\r\n" + evil, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n"},
	{"a bare CR", "GET", "HTTP/1.1 200 OK\r\nX: a\rContent-Length: 47\r\nContent-Length: 2\r\n\r\nok" + evil, "HTTP/1.1 502 "},
	{"a NUL", "GET", "HTTP/1.1 200 OK\r\nX: a\x00\r\nContent-Length: 2\r\n\r\nok" + evil, "HTTP/1.1 502 "},
	{"no status", "GET", "HTTP/1.1 OK\r\nContent-Length: 2\r\n\r\nok" + evil, "HTTP/1.1 502 "},
	{"no HTTP", "GET", "okay\r\n\r\n" + evil, "HTTP/1.1 502 "},
	{"another protocol that nobody asked for", "GET", "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\r\n" + evil, "HTTP/1.1 502 "},
	{"a body of a HEAD", "HEAD", tapAnswer + evil, okay},
	{"a body of a 204", "GET", "HTTP/1.1 204 No Content\r\nContent-Length: 47\r\n\r\n" + evil, "HTTP/1.1 204 No Content\r\n"},
	{"a body of a 304", "GET", "HTTP/1.1 304 Not Modified\r\nContent-Length: 47\r\n\r\n" + evil, "HTTP/1.1 304 Not Modified\r\n"},
	{"an interim answer and more than one", "GET", "HTTP/1.1 100 Continue\r\n\r\n" + tapAnswer + evil, okay},
	{"many interim answers", "GET", strings.Repeat("HTTP/1.1 102 Processing\r\n\r\n", 10_001) + tapAnswer + evil, "HTTP/1.1 502 "},
	{"a head that is too long", "GET", "HTTP/1.1 200 OK\r\nX: " + strings.Repeat("x", 40_000) + "\r\nContent-Length: 2\r\n\r\nok" + evil, "HTTP/1.1 502 "},
	{"chunks and more than one answer", "GET", "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n" + evil, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n"},
	{"chunks that are none", "GET", "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\nok\r\n0\r\n\r\n" + evil, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n"},
	{"a chunk that is longer than it says", "GET", "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nok\r\n0\r\n\r\n" + evil, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n"},
}

// The comet sends ambiguous answers on a kept connection. The client gets one normalized answer or the balancer's own,
// and the next client gets the answer to its own request.
func TestHostileAnswers(t *testing.T) {
	t.Parallel()
	b, comet := startWithTap(t, nil)
	next := func(t *testing.T, path string) {
		t.Helper()
		for range 3 { // all connections that are kept
			got := b.raw("GET " + path + " HTTP/1.1\r\nHost: next\r\nConnection: close\r\n\r\n")
			if got != okay+"Connection: close\r\n\r\nok" {
				t.Fatalf("the next client got %q", got)
			}
		}
	}
	for _, tc := range hostileAnswers {
		for _, path := range []string{"/cometd", "/page"} {
			t.Run(tc.name+path, func(t *testing.T) {
				comet.answerWith(tc.answer)
				got := b.raw(tc.method + " " + path + " HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n")
				if !strings.HasPrefix(got, tc.want) || strings.Contains(got, "evil") || strings.Count(got, "HTTP/1.1 ") != 1 {
					t.Errorf("the client got %q", got)
				}
				next(t, path)
			})
		}
		if tc.method != "GET" {
			continue
		}
		for _, body := range []string{publishBody("1", "abc"), connectBody("1", "abc")} {
			t.Run(tc.name+" to "+body[2:40], func(t *testing.T) {
				comet.answerWith(tc.answer)
				got, err := b.send("on a connection in use", fmt.Sprintf("POST /cometd HTTP/1.1\r\nHost: h\r\nContent-Length: %d\r\n\r\n%s", len(body), body)+behind)
				switch heads := strings.Count(got, "HTTP/1.1 "); {
				case err != nil, strings.Contains(got, "evil"), heads != 1 && heads != 2,
					// A connection may end with an answer that was cut short; what follows on it is its own.
					heads == 2 && !strings.HasSuffix(got, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\nok"):
					t.Errorf("the client got %q, %v", got, err)
				}
				next(t, "/cometd")
			})
		}
	}
}

// Unsolicited bytes from a comet reach no client.
func TestUnaskedAnswers(t *testing.T) {
	b, comet := startWithTap(t, nil)
	for _, request := range []string{
		"GET /page HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n",
		"POST /cometd HTTP/1.1\r\nHost: h\r\nConnection: close\r\nContent-Length: 4\r\n\r\n[{}]",
	} {
		for range 5 {
			if got := b.raw(request); !strings.HasSuffix(got, "\r\n\r\nok") {
				t.Fatalf("%q", got)
			}
			for _, conn := range comet.openConns() {
				io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nevil")
			}
		}
	}
}
