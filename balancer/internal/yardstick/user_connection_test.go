package yardstick

import (
	"context"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"strings"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/bayeux"
)

// userHeader has a user's number. It tells the servers that a request is no check, and the plain proxy whose it is.
const userHeader = "X-User"

// connection sends one user's requests to the proxy.
type connection struct {
	world  *world
	header http.Header
	web    http.Client
	socket *websocket.Conn // nil while there is none
}

// emptyJar makes the user look like a new visitor.
func (c *connection) emptyJar() {
	if c.world.site.client.keepsCookies {
		c.web.Jar, _ = cookiejar.New(nil)
	}
}

func (c *connection) urlOf(scheme, path string) *url.URL {
	return &url.URL{Scheme: scheme, Host: c.world.addrOf(proxyHost), Path: path}
}

// login returns the value of the login cookie, or "".
func (c *connection) login() string {
	if c.web.Jar == nil {
		return ""
	}
	for _, cookie := range c.web.Jar.Cookies(c.urlOf("http", "/")) {
		if cookie.Name == loginCookie {
			return cookie.Value
		}
	}
	return ""
}

// getPage returns the text of a page, or "" after an error.
func (c *connection) getPage(patience time.Duration) string {
	text, _ := c.request(patience, http.MethodGet, pagePath, "")
	return string(text)
}

// send sends one Bayeux message, and returns its reply. That is the zero message if there was none, and a denial if a login
// filter has turned the request away.
func (c *connection) send(patience time.Duration, message string) bayeux.Message {
	var response []byte
	var status int
	if c.world.site.usesWebSocket {
		response, status = c.exchangeFrames(patience, "["+message+"]")
	} else {
		response, status = c.request(patience, http.MethodPost, bayeuxPath, "["+message+"]")
	}
	if replies, _ := bayeux.Parse(response); len(replies) > 0 {
		return replies[0]
	}
	c.closeSocket()
	if status == http.StatusUnauthorized {
		return bayeux.Message{Error: errorDenied}
	}
	return bayeux.Message{}
}

// request returns the body of a response with status 200, or nil. The status is 0 if there was no response.
func (c *connection) request(patience time.Duration, method, path, body string) (text []byte, status int) {
	ctx, cancel := context.WithTimeout(c.world.ctx, patience)
	defer cancel()
	r, _ := http.NewRequestWithContext(ctx, method, c.urlOf("http", path).String(), strings.NewReader(body))
	r.Header = c.header.Clone()
	if method == http.MethodGet {
		r.Header.Set("Accept", "text/html")
	} else {
		r.Header.Set("Content-Type", "application/json")
	}
	response, err := c.web.Do(r)
	if err != nil {
		return nil, 0
	}
	defer response.Body.Close()
	text, err = io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		return nil, response.StatusCode
	}
	return text, response.StatusCode
}

// exchangeFrames opens a WebSocket if there is none, writes a text, and returns the next one, or nil. It returns a status only if
// the upgrade was refused.
func (c *connection) exchangeFrames(patience time.Duration, text string) (response []byte, status int) {
	if c.socket == nil {
		dialer := websocket.Dialer{NetDialContext: c.world.host(usersHost).DialContext, Jar: c.web.Jar, HandshakeTimeout: patience}
		socket, upgrade, err := dialer.DialContext(c.world.ctx, c.urlOf("ws", bayeuxPath).String(), c.header)
		switch {
		case err != nil && upgrade != nil:
			return nil, upgrade.StatusCode
		case err != nil:
			return nil, 0
		}
		c.socket = socket
	}
	runEnd, _ := c.world.ctx.Deadline()
	c.socket.SetReadDeadline(time.Now().Add(min(patience, time.Until(runEnd))))
	c.socket.WriteMessage(websocket.TextMessage, []byte(text))
	_, response, _ = c.socket.ReadMessage()
	return response, 0
}

func (c *connection) closeSocket() {
	if c.socket != nil {
		c.socket.Close()
		c.socket = nil
	}
}
