package client

import (
	"bytes"
	"compress/flate"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/bayeux"
)

// socket is a connection over one WebSocket. One goroutine reads; senders take turns writing.
type socket struct {
	// Fixed after construction.
	c          *Client
	conn       *websocket.Conn
	writing    chan struct{} // holds one element while somebody writes
	failed     chan struct{} // closed by fail
	readerDone chan struct{} // closed when the reader has returned
	timeOut    func()        // fails with ErrTimeout; made once for all requests

	message io.LimitedReader // the reader's; here, so that it is not allocated for each message

	// Guarded by mu.
	mu    sync.Mutex
	calls map[string]*call
	err   error // why it failed
}

// dialSocket opens a WebSocket and starts its reader. Errors are *dialError.
func (c *Client) dialSocket(ctx context.Context) (*socket, error) {
	conn, err := c.openSocket(ctx)
	if err != nil {
		return nil, err
	}
	s := &socket{
		c:          c,
		conn:       conn,
		writing:    make(chan struct{}, 1),
		failed:     make(chan struct{}),
		readerDone: make(chan struct{}),
		calls:      make(map[string]*call),
	}
	s.timeOut = func() { s.fail(ErrTimeout) }
	go s.readLoop()
	return s, nil
}

func (s *socket) transport() Transport    { return WebSocket }
func (s *socket) broken() <-chan struct{} { return s.failed }

// sendReceipt sends the count in an unsolicited pong, which is small, needs no reply, and may be interleaved
// with other frames.
func (s *socket) sendReceipt(received uint64) {
	deadline := time.Now().Add(s.c.cfg.MaxNetworkDelay)
	// When it fails, the reader learns why, or the next connect tells the number.
	_ = s.conn.WriteControl(websocket.PongMessage, strconv.AppendUint(nil, received, 10), deadline)
}

func (s *socket) readLoop() {
	defer close(s.readerDone)
	for {
		msgs, err := s.readBatch()
		if err == nil {
			err = s.c.dispatchMessages(s, msgs, s.claimReply)
		}
		if err != nil {
			s.fail(err)
			return
		}
	}
}

// readBuffers lends the buffer in which a batch is parsed. One that has grown beyond maxPooled is dropped.
var readBuffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

const maxPooled = 256 << 10

// readBatch waits for the next WebSocket message and parses it.
func (s *socket) readBatch() ([]bayeux.Message, error) {
	kind, r, err := s.conn.NextReader()
	if err != nil {
		return nil, s.readError(err)
	}
	body := readBuffers.Get().(*bytes.Buffer)
	defer func() {
		body.Reset()
		if body.Cap() <= maxPooled {
			readBuffers.Put(body)
		}
	}()
	// The library's limit is on the bytes as they were sent, which may be compressed.
	s.message = io.LimitedReader{R: r, N: min(s.c.cfg.MaxMessageSize, math.MaxInt64-1) + 1}
	if _, err = body.ReadFrom(&s.message); s.message.N == 0 {
		err = websocket.ErrReadLimit
	}
	if err != nil {
		return nil, s.readError(err)
	}
	if kind != websocket.TextMessage {
		s.c.ignoredFrame.Add(1) // CometD ignores them as well
		return nil, nil
	}
	msgs, err := bayeux.Parse(body.Bytes())
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrProtocol, err)
	}
	return msgs, nil
}

// readError puts a read error into this package's words, and tells the server of the faults that the library
// may not have told it.
func (s *socket) readError(err error) error {
	var closed *websocket.CloseError
	switch {
	case errors.As(err, &closed):
		return &CloseError{Code: closed.Code, Reason: closed.Text}
	case err.Error() == "websocket: bad close code 1014": // "bad gateway" is newer than the library's list
		return &CloseError{Code: 1014}
	case errors.Is(err, websocket.ErrReadLimit):
		_ = s.writeClose(websocket.CloseMessageTooBig, "", time.Now().Add(time.Second))
		return ErrTooLarge
	case errors.As(err, new(flate.CorruptInputError)):
		_ = s.writeClose(websocket.CloseProtocolError, "", time.Now().Add(time.Second))
	}
	return &CloseError{Code: websocket.CloseAbnormalClosure, Reason: err.Error()}
}

// writeClose sends a close frame, unless one has been sent.
func (s *socket) writeClose(code int, reason string, deadline time.Time) error {
	return s.conn.WriteControl(websocket.CloseMessage, websocket.FormatCloseMessage(code, reason), deadline)
}

func (s *socket) claimReply(m *bayeux.Message) func() {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.calls[m.ID]
	if k == nil {
		return nil
	}
	i := k.indexOfRequest(m)
	delete(s.calls, m.ID)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if k.err == nil {
			k.setReply(i, m)
		}
	}
}

func (s *socket) exchange(ctx context.Context, out batch, wait time.Duration) ([]Reply, error) {
	k := newCall(out.ids)
	if err := s.registerCall(k); err != nil {
		return nil, err
	}
	if err := s.write(ctx, out.body); err != nil {
		s.abandonCall(k, err)
		return nil, err
	}
	timeOut := s.timeOut
	if _, acks := s.c.sessionCounters(); acks != nil {
		timeOut = func() {
			if acks.waitForSilence(s.c.cfg.MaxNetworkDelay, k.done) {
				s.timeOut()
			}
		}
	}
	timer := time.AfterFunc(wait, timeOut)
	defer timer.Stop()
	select {
	case <-k.done:
	case <-ctx.Done():
		s.abandonCall(k, ctx.Err())
	}
	<-k.done
	if k.err != nil {
		return nil, k.err
	}
	return k.replies, nil
}

func (s *socket) registerCall(k *call) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return s.err
	}
	for _, id := range k.ids {
		s.calls[id] = k
	}
	return nil
}

// abandonCall ends a call that nobody waits for any more.
func (s *socket) abandonCall(k *call, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endCallLocked(k, err)
}

// endCallLocked unregisters a call, and fails it with err if it is unfinished. The caller holds mu.
func (s *socket) endCallLocked(k *call, err error) {
	for _, id := range k.ids {
		delete(s.calls, id)
	}
	if k.unanswered > 0 && k.err == nil {
		k.err = err
		close(k.done)
	}
}

func (s *socket) write(ctx context.Context, body []byte) error {
	select {
	case s.writing <- struct{}{}:
		defer func() { <-s.writing }()
	case <-s.failed:
		return s.failure()
	case <-ctx.Done():
		return ctx.Err()
	}
	// Not bounded by ctx: half a frame would spoil the socket for all.
	s.conn.SetWriteDeadline(time.Now().Add(s.c.cfg.MaxNetworkDelay))
	if err := s.conn.WriteMessage(websocket.TextMessage, body); err != nil {
		if slow, ok := errors.AsType[net.Error](err); !ok || !slow.Timeout() {
			s.awaitReader(ctx)
		}
		s.fail(&CloseError{Code: websocket.CloseAbnormalClosure, Reason: err.Error()})
		return s.failure()
	}
	return nil
}

// lastReadTime is how long the reader may go on after a write has failed.
const lastReadTime = time.Second

// awaitReader lets the reader take what has arrived before the connection broke. That may be the last messages of a server that
// has died, or a close frame with the reason.
func (s *socket) awaitReader(ctx context.Context) {
	select {
	case <-s.failed:
	case <-ctx.Done():
	case <-time.After(lastReadTime):
	}
}

func (s *socket) failure() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// fail closes the socket at once and fails all pending calls.
func (s *socket) fail(err error) {
	if s.setFailed(err) {
		s.conn.Close()
	}
}

func (s *socket) setFailed(err error) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return false
	}
	s.err = err
	close(s.failed)
	for _, k := range s.calls {
		s.endCallLocked(k, err)
	}
	return true
}

// close says a proper goodbye and waits until the server has echoed it, at most
// until ctx ends.
func (s *socket) close(ctx context.Context, reason string) {
	defer func() { <-s.readerDone }()
	defer s.fail(ErrClosed)
	deadline, ok := ctx.Deadline()
	if !ok {
		return
	}
	if s.writeClose(websocket.CloseNormalClosure, reason, deadline) != nil {
		return
	}
	select {
	case <-s.readerDone:
	case <-ctx.Done():
	}
}
