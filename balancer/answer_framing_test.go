package balancer

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

// starsInChunks is a chunked body whose content is stars. Its framing has none, so they can be counted in any part of it.
const starsInChunks = "1\r\n*\r\n10;a=b\r\n****************\r\n2\r\n**\r\n0\r\nX-Sum: 19\r\n\r\n"

const lastChunkedHead = "HTTP/1.1 200 OK\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n"

func starsIn(wire string) string { return strings.Repeat("*", strings.Count(wire, "*")) }

// rawServer is a server whose responses a function writes to the connection. The function gets the number in the query.
func rawServer(t *testing.T, respond func(conn net.Conn, n int)) *fakeComet {
	t.Helper()
	return newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
		conn, _ := hijack(w)
		defer conn.Close()
		n, _ := strconv.Atoi(r.URL.RawQuery)
		respond(conn, n)
	})
}

// askFor sends a request with a number in its query, on a new connection.
func (r *testBalancer) askFor(n int, protocol string) net.Conn {
	conn := r.dialDirect()
	conn.SetDeadline(time.Now().Add(time.Minute))
	fmt.Fprintf(conn, "GET /?%d %s\r\nHost: h\r\n\r\n", n, protocol)
	return conn
}

// readPage reads a response, and fails if that does not look whole.
func readPage(conn net.Conn) (status int, body string, err error) {
	res, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return 0, "", err
	}
	content, err := io.ReadAll(res.Body)
	return res.StatusCode, string(content), err
}

// The server sends the second part only when the client has all content of the first.
func TestResponseSplitAtEveryByte(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		const wire = lastChunkedHead + starsInChunks
		proceed := make(chan struct{})
		defer close(proceed)
		b := startWithComets(t, quickConfig(), rawServer(t, func(conn net.Conn, split int) {
			io.WriteString(conn, wire[:split])
			if split < len(lastChunkedHead) {
				time.Sleep(time.Millisecond) // The client can see nothing yet.
			} else {
				<-proceed
			}
			io.WriteString(conn, wire[split:])
		}))
		for split := range len(wire) {
			conn := b.askFor(split, "HTTP/1.1")
			res, err := http.ReadResponse(bufio.NewReader(conn), nil)
			if err != nil {
				t.Fatalf("after %q, the client has no head: %v", wire[:split], err)
			}
			first := make([]byte, len(starsIn(wire[:split])))
			if _, err := io.ReadFull(res.Body, first); err != nil {
				t.Fatalf("after %q, the client has only %q: %v", wire[:split], first, err)
			}
			if split >= len(lastChunkedHead) {
				proceed <- struct{}{}
			}
			rest, err := io.ReadAll(res.Body)
			if got := string(first) + string(rest); got != starsIn(wire) || err != nil {
				t.Fatalf("with a split after %q, got %q and %v, want %q", wire[:split], got, err, starsIn(wire))
			}
			conn.Close()
		}
	})
}

func TestResponseCutAtEveryByteNeverLooksWhole(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startWithComets(t, quickConfig(), rawServer(t, func(conn net.Conn, cut int) {
			io.WriteString(conn, lastChunkedHead+starsInChunks[:cut])
		}))
		for _, protocol := range []string{"HTTP/1.1", "HTTP/1.0"} {
			for cut := range len(starsInChunks) + 1 {
				conn := b.askFor(cut, protocol)
				_, body, err := readPage(conn)
				if isWhole := cut == len(starsInChunks); (err == nil) != isWhole {
					t.Fatalf("of %q, an %s client reads %q with the error %v", starsInChunks[:cut], protocol, body, err)
				}
				conn.Close()
			}
		}
	})
}

func TestResponseThatAStopCutsDoesNotLookWhole(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		cfg := quickConfig()
		cfg.StopTime = 50 * time.Millisecond
		b := startWithComets(t, cfg, rawServer(t, func(conn net.Conn, _ int) {
			io.WriteString(conn, chunkedHead+"1\r\n*\r\n")
			io.Copy(io.Discard, conn)
		}))
		res, err := http.ReadResponse(bufio.NewReader(b.askFor(0, "HTTP/1.0")), nil)
		if err != nil {
			t.Fatal(err)
		}
		b.stop()
		if body, err := io.ReadAll(res.Body); err == nil || isTimeout(err) {
			t.Errorf("got %q and %v, want a reset", body, err)
		}
	})
}

func TestUploadCutAtEveryByteNeverLooksWhole(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		results := make(chan error, 1)
		b := startWithComets(t, quickConfig(), newFakeComet(t, "a", func(_ http.ResponseWriter, r *http.Request) {
			results <- nil
			_, err := io.Copy(io.Discard, r.Body)
			results <- err
		}))
		for cut := range len(starsInChunks) + 1 {
			conn := b.connection()
			io.WriteString(conn, chunkedUploadHead+starsInChunks[:cut])
			<-results // The server has the head.
			conn.CloseWrite()
			err := <-results
			if isWhole := cut == len(starsInChunks); (err == nil) != isWhole {
				t.Fatalf("the server reads %q with the error %v", starsInChunks[:cut], err)
			}
			conn.Close()
		}
	})
}

const chunkedUploadHead = "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n"

// sendWithCloseNotify sends text and the end of a TLS connection over a corkedConn in one write. With TLS 1.2, the reader
// then gets the last bytes together with io.EOF.
func sendWithCloseNotify(conn *tls.Conn, text string) {
	conn.Handshake()
	corked := conn.NetConn().(*corkedConn)
	corked.on = true
	io.WriteString(conn, text)
	conn.CloseWrite()
	corked.SetWriteDeadline(time.Time{})
	corked.Conn.Write(corked.held)
}

type corkingListener struct{ net.Listener }

func (l corkingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return &corkedConn{Conn: conn}, err
}

// longChunks takes more than one read.
var longChunks = strings.Repeat("1000\r\n"+strings.Repeat("*", 0x1000)+"\r\n", 7) + "0\r\n\r\n"

func TestResponseThatArrivesWithCloseNotifyIsWhole(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		authority := tlstest.New(t)
		secure := serverTLS(t, authority)
		secure.MaxVersion = tls.VersionTLS12
		server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			conn, _ := hijack(w)
			defer conn.Close()
			sendWithCloseNotify(conn.(*tls.Conn), lastChunkedHead+longChunks)
		})}
		ln := testenv.Listen(t)
		go server.Serve(tls.NewListener(corkingListener{ln}, secure))
		defer server.Close()
		cfg := quickConfig()
		cfg.Check = healthcheck.HTTP
		cfg.CheckPath = "/"
		cfg.CometTLS.CAFile = authority.File
		cfg.Comets = []string{"https://" + ln.Addr().String()}
		_, body, err := readPage(runBalancer(t, cfg, nil).askFor(0, "HTTP/1.1"))
		if want := starsIn(longChunks); body != want || err != nil {
			t.Errorf("got %d bytes and %v, want %d", len(body), err, len(want))
		}
	})
}

func TestUploadThatArrivesWithCloseNotifyIsWhole(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startOverTLS(t, quickConfig(), newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
			n, err := io.Copy(io.Discard, r.Body)
			fmt.Fprint(w, n, err)
		}))
		secure := b.client.Clone()
		secure.ServerName = "127.0.0.1"
		secure.MaxVersion = tls.VersionTLS12
		conn := tls.Client(&corkedConn{Conn: testenv.Dial(t, b.addr)}, secure)
		sendWithCloseNotify(conn, chunkedUploadHead+longChunks)
		_, body, err := readPage(conn)
		if want := fmt.Sprint(len(starsIn(longChunks)), nil); body != want {
			t.Errorf("the response is %q and %v, want %q", body, err, want)
		}
	})
}
