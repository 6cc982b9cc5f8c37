package upstream

import (
	"errors"
	"net/http"
	"os"
	"slices"
	"time"
)

// A server may close an idle connection while a request is on its way, and an upload that it may have read cannot be resent. So on a
// reused connection, an upload waits until the server asks for its body (Expect: 100-continue, RFC 9110, 10.1.1). If the connection
// ends before that, nothing of the body has left, and the request goes to a new one.
//
// This file has that rule. An event loop only waits for a bare 100, and leaves any other reaction to a goroutine (conn_loop_upload.go).

// continueTime is how long a body waits. It is then sent unasked, because the server may have begun to work on the request.
const continueTime = 250 * time.Millisecond

// bodyState says how far the body of an upload has come.
type bodyState uint8

const (
	// noUpload: the request has no body, or one that is written with the head.
	noUpload bodyState = iota
	// bodyNext: the body follows the head at once.
	bodyNext
	// bodyWithheld: the body waits for the server's 100.
	bodyWithheld
	// bodyOverdue: the body has waited in vain, and is being sent. The 100 may still come.
	bodyOverdue
	// bodyReleased: the body is being sent, and no 100 is expected.
	bodyReleased
	// bodyUnasked: the server has responded without a 100. It may or may not read the body, so no other request may follow.
	bodyUnasked
)

func (s bodyState) expectsContinue() bool { return s == bodyWithheld || s == bodyOverdue }

// beginUpload returns the head that is to be written for an upload.
func (c *Conn) beginUpload(head []byte) []byte {
	c.body = bodyNext
	switch {
	case c.IsBound(): // It has the user's login, so no new connection could take its place.
		return head
	case !c.reused:
		c.isDoubtful = !c.Pool.SharesUploads(time.Now())
		return head
	}
	c.body = bodyWithheld
	c.Pool.noteExpect(time.Now())
	return slices.Concat(head[:len(head)-len(lineEnd)], []byte("Expect: 100-continue\r\n\r\n"))
}

// noteContinue is called when the server has asked for the body.
func (c *Conn) noteContinue() {
	if c.body == bodyWithheld {
		c.Pool.noteCooperation()
	}
	c.body = bodyReleased
}

// noteOverdue is called when the body has waited for continueTime.
func (c *Conn) noteOverdue() {
	c.Pool.pauseSharing(time.Now())
	c.body = bodyOverdue
}

// readContinue reads the first head that follows an Expect, if that is still to come. It leaves all but a 100 in c.ahead.
func (c *Conn) readContinue() error {
	for c.body.expectsContinue() {
		switch a, err := ReadAnswer(c.ahead); {
		case errors.Is(err, ErrPartial) && len(c.ahead) < MaxHead:
			part, err := c.Source.Next()
			if err != nil {
				return err //nolint:wrapcheck // The caller knows what was awaited.
			}
			c.ahead = append(c.ahead, part.Bytes()...)
			part.Free()
		case a.Status == http.StatusContinue:
			c.ahead = c.ahead[a.Head:]
			c.noteContinue()
		default:
			c.body = bodyUnasked
		}
	}
	return nil
}

var errExpectRefused = errors.New("the server has refused an upload before its body was sent")

// awaitContinue waits until a withheld body is to be sent. If it is not to be sent at all, the connection is then spoiled.
func (c *Conn) awaitContinue() *Failure {
	if c.body != bodyWithheld {
		return nil
	}
	c.Conn.SetReadDeadline(time.Now().Add(c.Pool.ContinueTime))
	switch err := c.readContinue(); {
	case errors.Is(err, os.ErrDeadlineExceeded):
		c.noteOverdue()
		return nil
	case err != nil:
		return c.noAnswerFailure(err)
	case len(c.ahead) == 0:
		return nil
	}
	a, _ := ReadAnswer(c.ahead)
	isRefusal := a.Status >= http.StatusBadRequest
	if c.body == bodyUnasked {
		if !isRefusal || a.Status == http.StatusExpectationFailed {
			c.Pool.pauseSharing(time.Now())
		}
		// Some servers send a 408 as they close an idle connection.
		if a.Status == http.StatusExpectationFailed || a.Status == http.StatusRequestTimeout {
			return &Failure{Stage: Unsent, Err: errExpectRefused}
		}
	}
	// The rest of a refusal may depend on the body.
	isWhole := a.Body >= 0 && len(c.ahead)-a.Head >= a.Body
	c.spoiled = c.spoiled || (isRefusal && isWhole)
	return nil
}
