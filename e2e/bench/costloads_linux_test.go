//go:build e2e

package bench

import (
	"fmt"

	"github.com/halleycomet/halley/e2e/internal/rig"
)

// costLoad is one row of TestCosts.
type costLoad struct {
	name, text   string
	isSecure     bool
	perWindow    int // chosen so that a window takes about a tenth of a second
	prepare      preparation
	timesHAProxy float64 // the target, as in sideRow

	hasSecureBackends bool
}

// preparation returns a function that runs one window of count operations.
type preparation func(s *stage, count int) (window func() error)

var costLoads = []costLoad{
	{name: "requests16", text: "a Bayeux request, 16 connections", perWindow: 1500, prepare: onOpen(16, rig.Publish), timesHAProxy: 1.25},
	{name: "requests256", text: "a Bayeux request, 256 connections", perWindow: 1500, prepare: onOpen(256, rig.Publish), timesHAProxy: 1.25},
	{name: "bayeux-chunks", text: "a Bayeux response of 10 KB in chunks", perWindow: 500, prepare: exchanges(16, rig.ChunkedBayeux)},
	{name: "pages", text: "an empty application request", perWindow: 1000, prepare: onOpen(64, rig.Page), timesHAProxy: 1.25},
	{name: "browser", text: "a browser's request, with a response of 2 KB", perWindow: 1000, prepare: exchanges(64, rig.BrowserPage), timesHAProxy: 1.25},
	{name: "cookie", text: "the same, if the response sets a cookie", perWindow: 1000, prepare: exchanges(64, rig.PageWithCookie), timesHAProxy: 1.25},
	{name: "upload", text: "an upload of 20 KB", perWindow: 1000, prepare: exchanges(16, rig.Upload), timesHAProxy: 0.8},
	{name: "form", text: "a form of 20 KB", perWindow: 1000, prepare: exchanges(16, rig.Form), timesHAProxy: 1},
	{name: "medium-upload", text: "an upload of 55 KB", perWindow: 400, prepare: exchanges(16, rig.UploadOf(55_000))},
	{name: "long-upload", text: "an upload of 200 KB", perWindow: 200, prepare: exchanges(16, rig.LongUpload), timesHAProxy: 2},
	{name: "download", text: "a download of 100 KB", perWindow: 300, prepare: exchanges(16, rig.Download), timesHAProxy: 0.9},
	{name: "chunks", text: "a download of 1 MB in chunks", perWindow: 40, prepare: exchanges(8, rig.ChunkedDownload), timesHAProxy: 1.2},
	{name: "messages", text: "a round trip on a WebSocket", perWindow: 2000, prepare: roundTrips, timesHAProxy: 1},
	{name: "connections", text: "a new connection with one request", perWindow: 500, prepare: newConnections, timesHAProxy: 1},
	{name: "websockets", text: "a new WebSocket with one round trip", perWindow: 200, prepare: newWebSockets, timesHAProxy: 1.3},
	{name: "tls-requests", text: "TLS: a Bayeux request", isSecure: true, perWindow: 1500, prepare: onOpen(64, rig.Publish), timesHAProxy: 1.1},
	{name: "tls-browser", text: "TLS: a browser's request", isSecure: true, perWindow: 1000, prepare: exchanges(64, rig.BrowserPage), timesHAProxy: 1},
	{name: "tls-connections", text: "TLS: a new connection with one request", isSecure: true, perWindow: 50, prepare: newConnections, timesHAProxy: 1},
	{name: "tls-resumed", text: "TLS: the same with a resumed TLS session", isSecure: true, perWindow: 50, prepare: resumedConnections, timesHAProxy: 1},
	{name: "tls-websockets", text: "TLS: a new WebSocket with one round trip", isSecure: true, perWindow: 50, prepare: newWebSockets, timesHAProxy: 1.2},
	{name: "servers-tls-browser", text: "TLS to the servers: a browser's request", hasSecureBackends: true, perWindow: 1000, prepare: exchanges(64, rig.BrowserPage), timesHAProxy: 1},
	{name: "servers-tls-upload", text: "TLS to the servers: an upload of 20 KB", hasSecureBackends: true, perWindow: 500, prepare: exchanges(16, rig.Upload), timesHAProxy: 0.9},
	{name: "servers-tls-medium-upload", text: "TLS to the servers: an upload of 55 KB", hasSecureBackends: true, perWindow: 300, prepare: exchanges(16, rig.UploadOf(55_000))},
}

// sizeLoads returns the rows of TestCostsBySize: bodies from 1 KB to 10 MB in each direction, with and without TLS on each side.
func sizeLoads() (loads []costLoad) {
	for _, tls := range []struct {
		name             string
		clients, servers bool
	}{{"plain", false, false}, {"tls", true, false}, {"servers-tls", false, true}, {"both-tls", true, true}} {
		for _, size := range []int{1000, 12_000, 55_000, 400_000, 10_000_000} {
			for _, kind := range []struct {
				name     string
				exchange *rig.Exchange
			}{{"upload", rig.UploadOf(size)}, {"download", rig.DownloadOf(size, false)}, {"chunks", rig.DownloadOf(size, true)}} {
				name := fmt.Sprintf("%s-%s-%dk", tls.name, kind.name, size/1000)
				loads = append(loads, costLoad{
					name: name, text: name, isSecure: tls.clients, hasSecureBackends: tls.servers,
					perWindow: min(max(40_000_000/size, 4), 2000), prepare: exchanges(4, kind.exchange),
				})
			}
		}
	}
	return loads
}

const (
	// openedAtOnce is how many new connections are open at a time. It divides the windows of new connections evenly.
	openedAtOnce = 50
	// echoSize is the length of a publish on a WebSocket, and of its reply.
	echoSize = 128
)

// onOpen sends requests on connections that stay open. Each sends its next request when it has a response.
func onOpen(connections int, request func(cookie string) []byte) preparation {
	return expecting(rig.ReplyBody, connections, request)
}

// exchanges is onOpen for a request that has a response of its own.
func exchanges(connections int, e *rig.Exchange) preparation {
	return expecting(e.Body, connections, e.Request)
}

func expecting(body string, connections int, request func(cookie string) []byte) preparation {
	return func(s *stage, count int) func() error {
		c := s.dial(connections)
		c.Want = body
		all := requests(s.cookies[:connections], request)
		return func() error {
			_, err := c.Closed(all, count, runTime)
			return err
		}
	}
}

func roundTrips(s *stage, count int) func() error {
	c := s.dial(64)
	if err := c.Upgrade(s.cookies, runTime); err != nil {
		s.tb.Fatal(err)
	}
	return func() error {
		_, err := c.Echo(echoSize, count, runTime)
		return err
	}
}

func newConnections(s *stage, count int) func() error {
	posts := s.publishes()
	return useOnce(s, count, func(c *rig.Client) error {
		_, err := c.Closed(posts, openedAtOnce, runTime)
		return err
	})
}

func resumedConnections(s *stage, count int) func() error {
	s.tls.Resume = true
	return newConnections(s, count)
}

func newWebSockets(s *stage, count int) func() error {
	return useOnce(s, count, func(c *rig.Client) error {
		if err := c.Upgrade(s.cookies, runTime); err != nil {
			return err
		}
		return c.EchoEach(echoSize, runTime)
	})
}

// useOnce returns a window that opens, uses and closes count connections.
func useOnce(s *stage, count int, use func(*rig.Client) error) func() error {
	return func() error {
		for range count / openedAtOnce {
			c, err := s.connect(openedAtOnce)
			if err != nil {
				return err
			}
			err = use(c)
			c.Close()
			if err != nil {
				return err
			}
		}
		return nil
	}
}
