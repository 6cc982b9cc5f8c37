package upstream

import (
	"bytes"
	"net/http"
	"slices"

	"github.com/halleycomet/halley/balancer/internal/headers"
	"github.com/halleycomet/halley/internal/web/framing"
)

// Edits is what changes in the head of a server's answer on its way to the client, in an event loop as in the handler.
type Edits struct {
	IDName      string                 // If this is set, the header of that name is replaced with one that has the ID.
	ID          []byte                 // This is the ID of the request.
	DropsCookie func(name []byte) bool // This may be nil. It selects the server's cookies that the client must not get.
	Cookies     []string               // These are added as values of Set-Cookie.
	HSTS        string                 // This is the value of Strict-Transport-Security, unless the server has sent one.
	Close       bool                   // The head is to announce the end of the connection.
}

// Edit returns the answer in data, which may be only its head, with the edits and without hop-by-hop headers. An unusual head is
// normalized first. A 101 keeps its hop-by-hop headers, and a 426 keeps Upgrade. The result lies in room, which Edit may enlarge. Only for
// a plain or long answer that needs no change is it data itself.
func (a *Answer) Edit(data []byte, e Edits, room *[]byte) []byte {
	const (
		hstsName    = "Strict-Transport-Security"
		usualGrowth = 128
	)
	head, body := data[:a.Head], data[a.Head:]
	isSwitch := a.Status == http.StatusSwitchingProtocols
	hasEdits := e.IDName != "" || e.DropsCookie != nil || len(e.Cookies) > 0 || e.HSTS != "" || e.Close
	switch isUsual := a.Plain || a.Long; {
	case isUsual && !a.HasHopByHop && !hasEdits:
		return data
	case a.isOddlyWritten, !isUsual && !isSwitch:
		head = a.normalize(head)
	}
	out := slices.Grow((*room)[:0], len(data)+usualGrowth)
	for line := range bytes.Lines(head[:len(head)-len(lineEnd)]) {
		name, value, _ := bytes.Cut(line, []byte{':'})
		switch {
		case a.Status == http.StatusUpgradeRequired && equalFold(name, "Upgrade"):
			out = append(out, "Connection: Upgrade\r\n"...) // Whoever sends Upgrade must name it there (RFC 9110, 7.8).
		case !isSwitch && framing.IsHopByHop(name), equalFold(name, e.IDName):
			continue
		case e.DropsCookie != nil && equalFold(name, "Set-Cookie"):
			if cookie, _, _ := bytes.Cut(value, []byte{'='}); e.DropsCookie(trimSpace(cookie)) {
				continue
			}
		case equalFold(name, hstsName):
			e.HSTS = ""
		}
		out = append(out, line...)
	}
	if e.IDName != "" {
		out = headers.AppendLine(out, e.IDName, e.ID)
	}
	for _, cookie := range e.Cookies {
		out = headers.AppendLine(out, "Set-Cookie", cookie)
	}
	if e.HSTS != "" {
		out = headers.AppendLine(out, hstsName, e.HSTS)
	}
	if e.Close {
		out = append(out, "Connection: close\r\n"...)
	}
	*room = append(append(out, lineEnd...), body...)
	return *room
}

// normalize returns the head with one line for each header and one way of framing, and without the headers that Connection names.
func (a *Answer) normalize(head []byte) []byte {
	l := headParser{rest: head}
	status, _ := l.readStatus() // it was read before, without an error
	dst := append(make([]byte, 0, len(head)), "HTTP/1.1 "...)
	dst = append(append(dst, status...), "\r\n"...)
	var named, codings [][]byte
	if a.nominates && a.Status != http.StatusSwitchingProtocols {
		named = headersNamedInConnection(l)
	}
	for name, value, _ := l.nextHeader(); len(name) > 0; name, value, _ = l.nextHeader() {
		switch {
		case containsFold(name, named), !a.length && equalFold(name, "Content-Length"), !a.chunked && equalFold(name, "Transfer-Encoding"):
		case equalFold(name, "Content-Encoding"):
			codings = append(codings, value)
		default:
			dst = appendHeader(dst, name, value)
		}
	}
	if len(codings) > 0 {
		dst = appendHeader(dst, []byte("Content-Encoding"), bytes.Join(codings, []byte(", ")))
	}
	return append(dst, "\r\n"...)
}

// appendHeader appends a header in one line, also if it came in several.
func appendHeader(dst, name, value []byte) []byte {
	dst = append(append(dst, name...), ':')
	for len(value) > 0 {
		var line []byte
		line, value, _ = bytes.Cut(value, []byte{'\n'})
		dst = append(append(dst, ' '), trimSpace(line)...)
	}
	return append(dst, "\r\n"...)
}

// headersNamedInConnection returns the headers that Connection names, except Content-Length, Transfer-Encoding and Upgrade,
// which have rules of their own.
func headersNamedInConnection(l headParser) (named [][]byte) {
	for name, value, _ := l.nextHeader(); len(name) > 0; name, value, _ = l.nextHeader() {
		if !equalFold(name, "Connection") {
			continue
		}
		for option := range bytes.SplitSeq(value, []byte{','}) {
			option = trimSpace(option)
			if !equalFold(option, "Content-Length") && !equalFold(option, "Transfer-Encoding") && !equalFold(option, "Upgrade") {
				named = append(named, option)
			}
		}
	}
	return named
}
