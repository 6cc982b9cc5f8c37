package rig

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// Exchange is a kind of request, and the response that the backend gives to it.
type Exchange struct {
	// Body is that of the response, without any framing.
	Body string

	line       string // the request line, by which the backend knows the exchange
	upload     string // the request's body
	uploadType string
	response   []byte
}

// The exchanges of a browser that is logged in.
var (
	BrowserPage     = withLength("GET /account", "", 2<<10, "")
	PageWithCookie  = withLength("GET /visit", "", 2<<10, "Set-Cookie: last_visit=1798761600; Path=/; HttpOnly\r\n")
	Upload          = withLength("POST /documents", strings.Repeat("u", 20<<10), 2<<10, "")
	LongUpload      = withLength("POST /documents", strings.Repeat("u", 200<<10), 2<<10, "")
	Form            = asForm(withLength("POST /documents", "", 2<<10, ""), 20<<10)
	Download        = withLength("GET /script", "", 100<<10, "")
	ChunkedDownload = inChunks("GET /export", "", 1<<20)
	ChunkedBayeux   = inChunks("POST /cometd/chunks", publishBody, 10<<10)
)

var exchanges = []*Exchange{BrowserPage, PageWithCookie, Upload, Download, ChunkedDownload, ChunkedBayeux}

const (
	// chunkSize is the size of a servlet container's usual output buffer.
	chunkSize = 8 << 10

	browserHeaders = "Host: bench.example\r\nConnection: keep-alive\r\n" +
		"sec-ch-ua: \"Chromium\";v=\"140\", \"Not=A?Brand\";v=\"24\"\r\nsec-ch-ua-mobile: ?0\r\nsec-ch-ua-platform: \"Linux\"\r\n" +
		"Upgrade-Insecure-Requests: 1\r\n" +
		"User-Agent: Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0 Safari/537.36\r\n" +
		"Accept: text/html,application/xhtml+xml,application/xml;q=0.9,image/avif,image/webp,image/apng,*/*;q=0.8\r\n" +
		"Sec-Fetch-Site: same-origin\r\nSec-Fetch-Mode: navigate\r\nSec-Fetch-Dest: document\r\nReferer: https://bench.example/home\r\n" +
		"Accept-Encoding: gzip, deflate, br, zstd\r\nAccept-Language: en-US,en;q=0.9\r\n"

	applicationCookies = "JSESSIONID=node01k3v9x2m7q4w8r5t6y1u0i3o7p42.node0; theme=dark; visitor=1.1.1234567890.1798761600"

	responseHead = "HTTP/1.1 200 OK\r\nDate: Fri, 01 Jan 2027 00:00:00 GMT\r\nContent-Type: text/html;charset=utf-8\r\n" +
		"Cache-Control: private, no-cache\r\nETag: W/\"5f3a9c1e7b\"\r\nVary: Accept-Encoding\r\n" +
		"X-Content-Type-Options: nosniff\r\nX-Frame-Options: DENY\r\n"
)

func newExchange(methodAndTarget, upload string, size int) *Exchange {
	return &Exchange{Body: padded(replyForm, size), line: methodAndTarget + " HTTP/1.1", upload: upload, uploadType: "application/json"}
}

func withLength(methodAndTarget, upload string, size int, moreHeaders string) *Exchange {
	e := newExchange(methodAndTarget, upload, size)
	e.response = fmt.Appendf(nil, "%s%sContent-Length: %d\r\n\r\n%s", responseHead, moreHeaders, size, e.Body)
	return e
}

func inChunks(methodAndTarget, upload string, size int) *Exchange {
	e := newExchange(methodAndTarget, upload, size)
	e.response = []byte(responseHead + "Transfer-Encoding: chunked\r\n\r\n")
	for chunk := range slices.Chunk([]byte(e.Body), chunkSize) {
		e.response = fmt.Appendf(e.response, "%x\r\n%s\r\n", len(chunk), chunk)
	}
	e.response = append(e.response, "0\r\n\r\n"...)
	return e
}

// asForm makes the request a form with a file of random bytes.
func asForm(e *Exchange, size int) *Exchange {
	const boundary = "----FormBoundary7MA4YWxkTrZu0gW"
	file := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(file) // It cannot fail.
	e.upload = fmt.Sprintf("--%s\r\nContent-Disposition: form-data; name=file\r\n\r\n%s\r\n--%[1]s--\r\n", boundary, file)
	e.uploadType = "multipart/form-data; boundary=" + boundary
	return e
}

// UploadOf returns an upload of any size.
func UploadOf(size int) *Exchange {
	return withLength("POST /documents", strings.Repeat("u", size), 2<<10, "")
}

// DownloadOf returns a download of any size, with a length or in chunks.
func DownloadOf(size int, isChunked bool) *Exchange {
	target := fmt.Sprintf(downloadForm, size, isChunked)
	if isChunked {
		return inChunks(target, "", size)
	}
	return withLength(target, "", size, "")
}

const downloadForm = "GET /size/%d/%t"

// Request returns the request of the browser with this cookie.
func (e *Exchange) Request(cookie string) []byte {
	request := fmt.Appendf(nil, "%s\r\n%sCookie: %s; BAYEUX_BROWSER=%s; HALLEY_SERVER=%[4]s\r\n", e.line, browserHeaders, applicationCookies, cookie)
	if e.upload != "" {
		request = fmt.Appendf(request, "Content-Type: %s\r\nContent-Length: %d\r\n", e.uploadType, len(e.upload))
	}
	return append(request, "\r\n"+e.upload...)
}

// responseTo returns the response of the exchange with this request line. Any other request gets the reply to a publish.
func responseTo(line []byte) []byte {
	for _, e := range exchanges {
		if bytes.Equal(line, []byte(e.line)) {
			return e.response
		}
	}
	var size int
	var isChunked bool
	if !bytes.HasPrefix(line, []byte("GET /size/")) {
		return reply
	}
	if _, err := fmt.Sscanf(string(line), downloadForm, &size, &isChunked); err != nil {
		return reply
	}
	e := DownloadOf(size, isChunked)
	exchanges = append(exchanges, e) // Only the backend's one goroutine gets here.
	return e.response
}
