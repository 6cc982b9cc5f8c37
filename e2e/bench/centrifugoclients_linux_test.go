//go:build e2e

package bench

import (
	"bufio"
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
	"github.com/halleycomet/halley/internal/net/wsframe"
)

// clockStart is what the messages' times count from.
var clockStart = time.Now()

const sentKey = `"sent":"`

var padding = strings.Repeat("x", 65)

// newMessage has 100 bytes of data, which say when it was made.
func newMessage(channel string) string {
	return fmt.Sprintf(`"channel":"%s","data":{%s%015d","pad":"%s"}`, channel, sentKey, time.Since(clockStart), padding)
}

func leadingNumber(text []byte) (n int64) {
	for _, c := range text {
		if c < '0' || c > '9' {
			break
		}
		n = n*10 + int64(c-'0')
	}
	return n
}

// tally has the delay of each delivery to any client of a cloud.
type tally struct {
	mu     sync.Mutex
	delays []time.Duration
}

func (y *tally) add(delay time.Duration) {
	y.mu.Lock()
	defer y.mu.Unlock()
	y.delays = append(y.delays, delay)
}

func (y *tally) all() []time.Duration {
	y.mu.Lock()
	defer y.mu.Unlock()
	return y.delays
}

// apiCaller is one connection to a node's HTTP API.
type apiCaller struct {
	dialect
	conn     net.Conn
	in       *bufio.Reader
	anyOrder bool
}

func (c *testbed) dialAPI(node int) (*apiCaller, error) {
	conn, err := net.Dial("tcp", c.addrs[node%2])
	if err != nil {
		return nil, err
	}
	c.t.Cleanup(func() { conn.Close() })
	return &apiCaller{dialect: c.dialect, conn: conn, in: bufio.NewReader(conn)}, conn.SetDeadline(time.Now().Add(2 * proc.Patience))
}

// publish sends one request with a message for each channel. Durable ones have to get a position.
func (a *apiCaller) publish(channels ...string) error {
	messages := make([]string, len(channels))
	for i, channel := range channels {
		messages[i] = newMessage(channel)
	}
	path, header, body := a.encodeRequest(messages, a.anyOrder)
	const request = "POST %s HTTP/1.1\r\nHost: localhost\r\n%s\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s"
	if _, err := fmt.Fprintf(a.conn, request, path, header, len(body), body); err != nil {
		return err
	}
	answer, err := http.ReadResponse(a.in, nil)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	kept := !isDurable(channels[0]) || bytes.Count(text, a.positionKey()) == len(channels)
	if answer.StatusCode != http.StatusOK || bytes.Contains(text, []byte(`"error"`)) || !kept {
		return fmt.Errorf("a publish: %s %.200s", answer.Status, text)
	}
	return err
}

// cloudClient is a user on a WebSocket, with one durable subscription at most.
type cloudClient struct {
	bed     *testbed
	socket  *wire.Socket
	replies chan struct{}
	arrived chan struct{} // gets a value after deliveries, unless it has one
	ended   chan struct{}
	closing atomic.Bool
	got     atomic.Int64

	// The reader owns these until it has ended.
	read       bookmark
	lastSent   int64
	received   int64 // the messages that Halley's client acknowledges
	hasNewMark bool  // a position has come that no connect has named

	mu      sync.Mutex
	session string
	lastID  int
}

func signToken(user int) string {
	encode := base64.RawURLEncoding.EncodeToString
	text := encode([]byte(`{"alg":"HS256"}`)) + "." + encode(fmt.Appendf(nil, `{"sub":"u%d","exp":%d}`, user, time.Now().Add(time.Hour).Unix()))
	mac := hmac.New(sha256.New, []byte(cloudSecret))
	mac.Write([]byte(text))
	return text + "." + encode(mac.Sum(nil))
}

// connect returns when a user has logged in and subscribed. window is how many commands it may leave unanswered.
func (c *testbed) connect(node, user, window int, from bookmark, channels ...string) (*cloudClient, error) {
	socket, err := wire.Open(c.t, "http://"+c.addrs[node%2]+c.socketPath(), "", nil)
	if err != nil {
		return nil, err
	}
	client := &cloudClient{
		bed: c, socket: socket, read: from,
		replies: make(chan struct{}, window+len(channels)+1), arrived: make(chan struct{}, 1), ended: make(chan struct{}),
	}
	var commands []string
	for _, channel := range channels {
		commands = append(commands, c.subscribeCommand(channel, from))
		if isDurable(channel) {
			client.read.channel = channel
		}
	}
	go client.readFrames()
	c.t.Cleanup(client.close)
	client.send(c.loginCommand(signToken(user)))
	err = client.await(client.replies, 1)
	if err == nil && len(commands) > 0 {
		client.send(commands...)
		err = client.await(client.replies, len(commands))
	}
	return client, err
}

// await takes n values from one of the client's channels.
func (c *cloudClient) await(events <-chan struct{}, n int) error {
	for range n {
		select {
		case <-events:
		case <-c.ended:
			return net.ErrClosed
		}
	}
	return nil
}

func (c *cloudClient) close() {
	c.closing.Store(true)
	c.socket.Close()
	<-c.ended
}

func (c *cloudClient) setSession(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.session = id
}

func (c *cloudClient) send(commands ...string) {
	c.mu.Lock()
	session, id := c.session, c.lastID+1
	c.lastID += len(commands)
	c.mu.Unlock()
	c.write(c.bed.encodeFrame(session, id, commands))
}

func (c *cloudClient) write(frame string) {
	_ = c.socket.Write(wsframe.OpText, []byte(frame)) // the reader notices a broken connection
}

func (c *cloudClient) readFrames() {
	defer close(c.ended)
	for {
		op, frame, err := c.socket.Read(2 * proc.Patience)
		failed := func(word string) bool { return bytes.Contains(frame, []byte(word)) }
		if err != nil || op == wsframe.OpClose || slices.ContainsFunc([]string{`"error"`, `"gap"`, `"unsubscribe"`}, failed) {
			if !c.closing.Load() {
				c.bed.t.Errorf("a client got %.200q, %v", frame, err)
			}
			return
		}
		c.countDeliveries(frame)
		for range c.bed.handleFrame(c, frame) {
			c.replies <- struct{}{}
		}
	}
}

// countDeliveries relies on each client's messages being published one after the other.
func (c *cloudClient) countDeliveries(frame []byte) {
	key := c.bed.positionKey()
	if at := bytes.LastIndex(frame, key); at >= 0 {
		c.read.position = max(c.read.position, leadingNumber(frame[at+len(key):]))
		c.hasNewMark = true
	}
	for _, rest := range bytes.Split(frame, []byte(sentKey))[1:] {
		sent := leadingNumber(rest)
		if sent <= c.lastSent {
			c.bed.t.Error("a message came twice, or out of order")
		}
		c.lastSent = sent
		c.bed.tally.add(time.Since(clockStart) - time.Duration(sent))
		c.got.Add(1)
		select {
		case c.arrived <- struct{}{}:
		default:
		}
	}
}
