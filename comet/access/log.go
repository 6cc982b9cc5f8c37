package access

import (
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/loglimit"
)

// maxLogged is how many bytes of a user's or channel's name are logged.
const maxLogged = 200

// logRefusedHandshake names the user only if the token's signature was good; claims is nil otherwise.
func (p *Policy) logRefusedHandshake(s *comet.Session, m *comet.Message, claims Claims, why denialReason) {
	hint := zap.Skip()
	if why == deniedAudience && len(p.cfg.Audience) == 0 {
		hint = zap.String("hint", "the token names an audience; set jwt-audience if it is meant for this application")
	}
	p.refusals.Log(p.log, zap.WarnLevel, "handshake refused",
		zap.String("reason", string(why)), p.userField(claims), zap.Stringer("client", s.ClientAddr()), zap.Stringer("remote", m.RemoteAddr()), hint)
}

// logEndedLogin takes the place of the line about the refused handshake, whose limit it shares.
func (p *Policy) logEndedLogin(claims Claims, lifetime, age time.Duration) {
	p.refusals.Log(p.log, zap.WarnLevel, "login expired before the backend's response arrived; return a longer expires_in",
		p.userField(claims), zap.Duration("expires_in", lifetime), zap.Duration("age", age))
}

// logRefusedOperation has a limit of its own, so that strangers' handshakes do not hide what users are refused.
func (p *Policy) logRefusedOperation(s *comet.Session, op Operation, channel string, why Reason) {
	text := "operation denied by the rules"
	if why == AskBackend {
		text = "operation denied by the backend"
	}
	hint := zap.Skip()
	if cause := p.rules.Load().explainRefusal(op, channel, ClaimsOf(s)); cause != "" && why == NoClaim {
		hint = zap.String("hint", cause)
	}
	p.denials.Log(p.log, zap.WarnLevel, text,
		zap.String("operation", string(op)), zap.String("channel", truncateForLog(channel)), zap.String("reason", string(why)),
		p.userField(ClaimsOf(s)), zap.Stringer("client", s.ClientAddr()), zap.Stringer("remote", s.RemoteAddr()), hint)
}

func (p *Policy) logRefusedToken(s *comet.Session, why denialReason) {
	p.denials.Log(p.log, zap.WarnLevel, "token renewal refused",
		zap.String("reason", string(why)), p.userField(ClaimsOf(s)), zap.Stringer("client", s.ClientAddr()))
}

// logLimitedPublish has a limit of its own, so that a flood does not hide other refusals.
func (p *Policy) logLimitedPublish(s *comet.Session, channel string, bad bayeux.Error) {
	p.limited.Log(p.log, zap.WarnLevel, "publish exceeds the rate limit of its rule",
		zap.String("channel", truncateForLog(channel)), zap.Error(bad), p.userField(ClaimsOf(s)), zap.Stringer("client", s.ClientAddr()))
}

// logUnusableClaim warns when a session begins, because a subscribe to an invalid name never reaches the policy.
func (p *Policy) logUnusableClaim(s *comet.Session, limit *loglimit.Limiter) {
	rules, claims := p.rules.Load(), ClaimsOf(s)
	if rules == nil || claims == nil {
		return
	}
	if hint := rules.explainUnusableClaim(claims); hint != "" {
		limit.Log(p.log, zap.WarnLevel, "a user's claim is not a valid channel segment", p.userField(claims), zap.String("hint", hint))
	}
}

func (p *Policy) logKeyWarnings(v *verifier, f keyFile) {
	if err := v.warnings(); err != nil {
		p.log.Warn("key loaded with warnings", zap.Error(prefixWithFile(f.path, err)))
	}
}

func (p *Policy) userField(claims Claims) zap.Field {
	if user := claims.Text(p.userClaim()); user != "" {
		return zap.String("user", truncateForLog(user))
	}
	return zap.Skip()
}

func truncateForLog(text string) string {
	return strings.ToValidUTF8(text[:min(len(text), maxLogged)], "")
}
