package demopage

import (
	"embed"
	"encoding/json"
	"errors"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/comet/js"
	"github.com/halleycomet/halley/internal/web/origins"
)

//go:embed page
var files embed.FS

// clientFile stands for the page's client. The page cannot take it from the comets, which may be older, or not Halley's.
const clientFile = "halley.js"

// pageFiles are the files of the page, by path.
var pageFiles = map[string]struct{ file, kind string }{
	"/":                {"page/index.html", "text/html; charset=utf-8"},
	"/demo/page.css":   {"page/page.css", "text/css; charset=utf-8"},
	"/demo/words.js":   {"page/words.js", "text/javascript; charset=utf-8"},
	"/demo/account.js": {"page/account.js", "text/javascript; charset=utf-8"},
	"/demo/heard.js":   {"page/heard.js", "text/javascript; charset=utf-8"},
	"/demo/said.js":    {"page/said.js", "text/javascript; charset=utf-8"},
	"/demo/chat.js":    {"page/chat.js", "text/javascript; charset=utf-8"},
	"/demo/halley.js":  {clientFile, "text/javascript; charset=utf-8"},
	"/demo/resume.js":  {"page/resume.js", "text/javascript; charset=utf-8"},
	"/demo/picture.js": {"page/picture.js", "text/javascript; charset=utf-8"},
	"/demo/page.js":    {"page/page.js", "text/javascript; charset=utf-8"},
}

// pagePolicy lets the page load from its own origin alone, and speak to the
// balancer under any loopback name.
const pagePolicy = "default-src 'self'; img-src 'self' data:; connect-src 'self' http://localhost:* http://127.0.0.1:* ws://localhost:* ws://127.0.0.1:*; base-uri 'none'; frame-ancestors 'none'"

// Serve handles requests for the demo page, and reports whether it handled this one.
func (s *Show) Serve(ctx *fasthttp.RequestCtx) bool {
	path, query, _ := strings.Cut(string(ctx.Request.Header.RequestURI()), "?")
	if f, ok := pageFiles[path]; ok && (ctx.IsGet() || ctx.IsHead()) {
		if path == "/" {
			s.pinNewBrowser(ctx)
		}
		serveFile(ctx, f.file, f.kind)
		return true
	}
	rest, ok := strings.CutPrefix(path, "/demo/")
	if !ok {
		return false
	}
	origin, host := string(ctx.Request.Header.Peek(fasthttp.HeaderOrigin)), string(ctx.Request.Header.Host())
	switch may := s.mayCommand(origin, host); {
	case !may && !ctx.IsGet():
		writeError(ctx, "pages from this origin may not control the demo; open the demo at its own address, such as http://127.0.0.1:8080", fasthttp.StatusForbidden)
		return true
	case may && origin != "":
		origins.SetCORSHeaders(&ctx.Response.Header, origin)
	}
	s.serveAPI(ctx, rest, query)
	return true
}

// mayCommand reports whether a page with this origin may send commands. Browsers send an origin with every
// command, so a request without one is not from a browser.
func (s *Show) mayCommand(origin, host string) bool {
	var own origins.Policy // pages of the same host
	isOwnPage := isIPOrLocalhost(host) && own.Allows(origin, host)
	isListed := s.hasOrigins && s.origins.Allows(origin, host)
	return origin == "" || isOwnPage || isListed
}

// isIPOrLocalhost reports whether host is an IP address or localhost, as opposed to a name that anyone could point
// here.
func isIPOrLocalhost(host string) bool {
	name := host
	if h, _, err := net.SplitHostPort(host); err == nil {
		name = h
	}
	_, err := netip.ParseAddr(strings.Trim(name, "[]"))
	name = strings.ToLower(name)
	return err == nil || name == "localhost" || strings.HasSuffix(name, ".localhost")
}

// writeError answers with an error. Unlike ctx.Error it keeps the headers that let a page
// read it.
func writeError(ctx *fasthttp.RequestCtx, why string, status int) {
	ctx.SetStatusCode(status)
	ctx.SetContentType("text/plain; charset=utf-8")
	ctx.SetBodyString(why)
}

func readFile(name string) ([]byte, error) {
	if name == clientFile {
		return []byte(js.Script), nil
	}
	return files.ReadFile(name)
}

func serveFile(ctx *fasthttp.RequestCtx, name, kind string) {
	body, err := readFile(name)
	if err != nil {
		writeError(ctx, err.Error(), fasthttp.StatusInternalServerError)
		return
	}
	ctx.Response.Header.Set(fasthttp.HeaderContentSecurityPolicy, pagePolicy)
	ctx.Response.Header.Set(fasthttp.HeaderXContentTypeOptions, "nosniff")
	ctx.Response.Header.Set(fasthttp.HeaderCacheControl, "no-cache")
	ctx.SetContentType(kind)
	ctx.SetBody(body)
}

func serveJSON(ctx *fasthttp.RequestCtx, v any) {
	body, err := json.Marshal(v)
	if err != nil {
		writeError(ctx, err.Error(), fasthttp.StatusInternalServerError)
		return
	}
	ctx.Response.Header.Set(fasthttp.HeaderCacheControl, "no-store")
	ctx.SetContentType("application/json")
	ctx.SetBody(body)
}

// serveAPI handles the paths under /demo/.
func (s *Show) serveAPI(ctx *fasthttp.RequestCtx, rest, query string) {
	var args fasthttp.Args
	args.Parse(query)
	word := strings.Split(rest, "/")
	switch {
	case ctx.IsGet() && rest == "comets":
		serveJSON(ctx, s.fleet.Comets())
	case ctx.IsGet() && rest == "state":
		now := s.currentState()
		if i := s.cometOf(now.Comets, string(ctx.QueryArgs().Peek("session"))); i >= 0 {
			now.Holder = now.Comets[i].Tag
		}
		serveJSON(ctx, now)
	case ctx.IsPost() && len(word) == 3 && word[0] == "comets":
		switch err := s.runCommand(word[1], word[2]); {
		case err == nil:
			ctx.SetStatusCode(fasthttp.StatusNoContent)
		case errors.Is(err, ErrNoComet), errors.Is(err, ErrUnknownCommand):
			writeError(ctx, err.Error(), fasthttp.StatusNotFound)
		case errors.Is(err, ErrNotNow):
			writeError(ctx, err.Error(), fasthttp.StatusConflict)
		default:
			writeError(ctx, err.Error(), fasthttp.StatusInternalServerError)
		}
	case ctx.IsPost() && rest == "clients":
		more, err := strconv.Atoi(string(args.Peek("more")))
		if err != nil || more < 0 || more > maxVisitors {
			writeError(ctx, "more must be a number from 0 to "+strconv.Itoa(maxVisitors), fasthttp.StatusBadRequest)
			return
		}
		select {
		case s.addClients <- more:
			ctx.SetStatusCode(fasthttp.StatusNoContent)
		case <-s.ended:
			writeError(ctx, "the demo is shutting down", fasthttp.StatusServiceUnavailable)
		}
	case ctx.IsPost() && (rest == "resume/on" || rest == "resume/off"):
		s.resumeOff.Store(word[1] == "off")
		ctx.SetStatusCode(fasthttp.StatusNoContent)
	case ctx.IsPost() && rest == "move":
		s.moveBrowser(ctx, string(args.Peek("from")))
	default:
		writeError(ctx, "the demo has nothing at this path", fasthttp.StatusNotFound)
	}
}

// OwnURL returns the URL at which this process can reach its own listener.
func OwnURL(scheme string, at net.Addr, path string) string {
	host, port, _ := net.SplitHostPort(at.String())
	if ip, err := netip.ParseAddr(host); err == nil && ip.IsUnspecified() {
		host = "127.0.0.1"
	}
	return scheme + "://" + net.JoinHostPort(host, port) + path
}
