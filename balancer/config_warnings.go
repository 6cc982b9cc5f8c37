package balancer

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/bayeux"
	"go.uber.org/zap"
)

// This file notices, from the traffic, that one of the balancer's settings looks wrong, and names it in the log and the status.

func (b *Balancer) warnAboutSetting(rq *request, about topic, format string, args ...any) {
	if text := fmt.Sprintf(format, args...); rq.conf.warnings.setFromRequest(about, text) {
		b.log.Warn("possible misconfiguration", zap.Error(errors.New(text)))
	}
}

// warnAboutRequest looks at a request before it is routed. The value of a route cookie may be a session's ID, and is not shown.
func (b *Balancer) warnAboutRequest(rq *request) {
	if s := b.fleet.Snapshot(); rq.Route != "" && rq.Pin == "" && s.Ready && !s.KnowsRoute(rq.Route) {
		b.warnAboutSetting(rq, topicRouteCookie, "the route-cookie %q of some requests matches no server, so their users may lose their login; "+
			"give each server the name= that this cookie has as its value, or after a dot", rq.conf.Routing.RouteCookie)
	}
	if proxy, ok := rq.head.UntrustedProxy(); ok {
		b.warnAboutSetting(rq, topicTrustedProxies, "%v sends forwarding headers, which are ignored, so all of its clients seem to have that address; "+
			"if it is your proxy, add it to trusted-proxies", proxy)
	}
}

// warnAboutTimeout is called when a request has timed out. The setting is not to blame if the server does not respond at all,
// or hangs on a handshake.
func (b *Balancer) warnAboutTimeout(rq *request, at *fleet.Comet) {
	limits := &rq.conf.Limits
	switch _, isSilent := at.PauseEnd(); {
	case isSilent, rq.beginsSession():
	case rq.out.Held && rq.out.Wait == limits.ConnectTimeout:
		b.warnAboutSetting(rq, topicConnectTimeout, "%s held a poll for longer than connect-timeout (%v), so its client got an error; "+
			"set connect-timeout above the server's own timeout", at.Name, limits.ConnectTimeout)
	case !rq.out.Held && rq.out.Wait == limits.UpstreamTimeout:
		b.warnAboutSetting(rq, topicUpstreamTimeout, "%s took longer than upstream-timeout (%v) to respond, so its client got an error; "+
			"raise upstream-timeout if such slow responses are expected", at.Name, limits.UpstreamTimeout)
	}
}

// warnAboutCookieScope looks for a cookie in the response that browsers will send with more requests than the pin.
func (b *Balancer) warnAboutCookieScope(rq *request) {
	if len(b.fleet.Snapshot().Comets) < 2 {
		return
	}
	for _, line := range rq.ctx.Response.Header.Cookies() {
		cookie, err := http.ParseSetCookie(string(line))
		if err != nil || cookie.Name == rq.conf.Cookie.Name {
			continue
		}
		if settings := settingsToCover(cookie, &rq.conf.pinCookie); settings != nil {
			b.warnAboutSetting(rq, topicCookieScope, "the application's cookie %.60q has a wider scope or lifetime than %s, so "+
				"some requests with it may go to another server; if it holds a login, set %s", cookie.Name, rq.conf.pinCookie.Name, strings.Join(settings, ", "))
			return
		}
	}
}

// settingsToCover returns the settings with which the pin would reach as far as an application's cookie, or nil if it does.
func settingsToCover(cookie *http.Cookie, pin *bayeux.Cookie) (settings []string) {
	lifetime := time.Duration(cookie.MaxAge) * time.Second
	if cookie.MaxAge == 0 && !cookie.Expires.IsZero() {
		lifetime = time.Until(cookie.Expires)
	}
	if isDeletion := lifetime < 0; isDeletion {
		return nil
	}
	dotted := func(domain string) string { return "." + strings.ToLower(strings.TrimPrefix(domain, ".")) }
	if cookie.Domain != "" && !strings.HasSuffix(dotted(cookie.Domain), dotted(pin.Domain)) {
		settings = append(settings, fmt.Sprintf("browser-cookie-domain: %.100q", cookie.Domain))
	}
	switch {
	case cookie.SameSite == http.SameSiteNoneMode && !strings.EqualFold(pin.SameSite, "None"):
		settings = append(settings, "browser-cookie-same-site: None", "browser-cookie-secure: true")
	case cookie.SameSite != http.SameSiteStrictMode && strings.EqualFold(pin.SameSite, "Strict"):
		settings = append(settings, "browser-cookie-same-site: Lax")
	}
	if cookie.Partitioned && !pin.Partitioned {
		settings = append(settings, "browser-cookie-partitioned: true")
	}
	// Lasting cookies that scripts can read are mostly preferences. A minute allows for the server's clock.
	if cookie.HttpOnly && lifetime > time.Duration(max(0, pin.MaxAge))*time.Second+time.Minute {
		settings = append(settings, "browser-cookie-max-age to its lifetime")
	}
	return settings
}
