//go:build e2e

package relay

import (
	"encoding/hex"
	"math/rand/v2"
	"net/http"
	"strings"

	"github.com/halleycomet/halley/internal/test/testenv"
)

var (
	// Even compressed, the page is longer than the 16 KiB of a chunked response that the balancer may collect.
	page = randomText(40_000)
	// The upload is below nginx's limit of 1 MiB, and below the 2 MiB that Tomcat discards after an early response.
	upload = randomText(500_000)
	// parts are what the application writes to a stream.
	parts = []string{"data: 1\n\n", "data: 2\n\n", "data: 3\n\n"}
)

func randomText(size int) string {
	random := make([]byte, size/2)
	rand.NewChaCha8([32]byte{}).Read(random)
	return hex.EncodeToString(random)
}

// exchange is a request, the way in which a client plays it, and what both ends must then have received.
type exchange struct {
	name    string
	request request
	play    func(*client, request)
	// repeats is how many more times an exchange runs whose course depends on a race.
	repeats int

	response response
	receipt  receipt
	// hasServersOwnBody says that the server makes up the response's body, rather than the application.
	hasServersOwnBody bool
	// directFlaw is what a direct client may get instead of the response. The balancer has no such excuse.
	directFlaw *response
}

func (e exchange) run(c *client) outcome {
	e.play(c, e.request)
	return c.finish(e.receipt)
}

// exchanges returns all exchanges that a server survives.
func exchanges(server string) []exchange {
	all := []exchange{
		download("page", request{target: "/page?q=a%20b%2Fc&q=+"}),
		download("gzip page", request{target: "/page", acceptsGzip: true}),
		download("last response", request{target: "/last"}),
		download("gzip last response", request{target: "/last", acceptsGzip: true}),
		stream("events", request{target: "/events"}),
		stream("events for HTTP 1.0", request{target: "/events", isHTTP10: true}),
		stream("gzip stream", request{target: "/parts", acceptsGzip: true}),
	}
	for framing, isChunked := range map[string]bool{"with length": false, "in chunks": true} {
		accepted := request{target: "/upload", body: upload, isChunked: isChunked}
		redirected := request{target: "/early", body: upload, isChunked: isChunked}
		all = append(all, ordinary("slow upload "+framing, accepted, "ok"))
		all = append(all, earlyResponse("early response to upload "+framing, redirected, server))
		if server != nginx { // nginx collects an upload, so its application never sees a cut one.
			all = append(all, cutUpload("cut upload "+framing, accepted))
		}
	}
	return all
}

// killedExchanges returns the streams whose server dies after their first part.
func killedExchanges() []exchange {
	return []exchange{
		killed("events", request{target: "/events"}),
		killed("events for HTTP 1.0", request{target: "/events", isHTTP10: true}),
	}
}

// ordinary returns an exchange in which the request and the response both arrive whole.
func ordinary(name string, r request, body string) exchange {
	e := exchange{
		name:     name,
		request:  r,
		play:     (*client).fetch,
		response: response{status: http.StatusOK, body: describe(body), ending: whole},
		receipt:  receipt{head: r.method() + " " + r.target, body: describe(r.body)},
	}
	if r.acceptsGzip {
		e.response.encoding = "gzip"
	}
	return e
}

// download is repeated, because the end of a connection only sometimes arrives together with its last bytes.
func download(name string, r request) exchange {
	e := ordinary(name, r, page)
	e.repeats = testenv.Rounds(10, 100)
	return e
}

func stream(name string, r request) exchange {
	e := ordinary(name, r, strings.Join(parts, ""))
	e.play = (*client).followStream
	return e
}

func earlyResponse(name string, r request, server string) exchange {
	e := ordinary(name, r, "")
	e.response.status = http.StatusFound
	e.response.location = "/login"
	e.receipt.body = ""
	switch server {
	case jetty: // Jetty may reset the connection while the client still writes.
		e.directFlaw = &response{body: describe(""), ending: unsent}
	case nginx: // nginx responds without asking the application.
		e.receipt = receipt{}
		e.hasServersOwnBody = true
	}
	return e
}

func cutUpload(name string, r request) exchange {
	e := ordinary(name, r, "")
	e.play = (*client).abandonUpload
	e.response = response{body: describe(""), ending: unsent}
	e.receipt.body = cut
	return e
}

func killed(name string, r request) exchange {
	e := ordinary(name, r, parts[0])
	e.play = (*client).beginStream
	if r.isHTTP10 {
		// The response ends with its connection, which the kernel closes in good order for a dead server.
		e.directFlaw = new(e.response)
	}
	e.response.ending = cut
	return e
}
