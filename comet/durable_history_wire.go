package comet

import (
	"context"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/resume"
	"github.com/halleycomet/halley/comet/internal/journal"
	"github.com/halleycomet/halley/comet/store"
)

// historyTimeout limits a /meta/history, with its wait for other sessions' searches.
const historyTimeout = 5 * time.Second

// handleHistory handles /meta/history. An HTTP answer waits for the page. A socket goes on reading, and gets the reply when
// it is ready; the result is then the zero reply.
func (x *exchange) handleHistory(m *bayeux.Message, reply bayeux.Reply) bayeux.Reply {
	s, session := x.srv, x.session
	name, request, bad := x.parseHistory(m)
	if bad != "" {
		return reply.Fail(bad)
	}
	gate := s.durable.journal.Gate()
	if !gate.Admit(session) {
		return reply.Fail(bayeux.ErrorTooMany)
	}
	x.searches++
	k, message := x.sock, x.messageForReply()
	if k == nil {
		defer gate.Release(session)
		return session.answerHistory(name, request, reply)
	}
	started := s.callbacks.Go(func() {
		answer := session.answerHistory(name, request, reply)
		if answer.Error != "" {
			s.stats.countError(answer.Error)
		}
		answer, send := s.runReplyExtensions(message, session, answer)
		gate.Release(session)
		if send {
			k.queueReplies(answer)
		}
	})
	if !started {
		gate.Release(session)
		return reply.Fail(bayeux.ErrorStoreTimeout)
	}
	return bayeux.Reply{}
}

// parseHistory reads a /meta/history, and checks that the session may have what it asks for.
func (x *exchange) parseHistory(m *bayeux.Message) (name string, request resume.HistoryRequest, bad bayeux.Error) {
	names, bad := parseSubscriptions(m)
	if bad != "" {
		return "", request, bad
	}
	request, ok := resume.ParseHistoryRequest(m.ExtField(resume.HistoryExt))
	switch {
	case len(names) > 1:
		bad = bayeux.ErrorSubscriptionInvalid
	case !ok:
		bad = bayeux.ErrorHistoryInvalid
	case !x.session.isSubscribedTo(names[0]):
		bad = bayeux.ErrorNotSubscribed
	case !x.srv.durable.matchesDurable(names[0]):
		bad = bayeux.ErrorNotDurable
	case x.searches >= journal.MaxSearches:
		bad = bayeux.ErrorTooMany
	}
	return names[0], request, bad
}

// isSubscribedTo reports whether the session gets all messages of a channel or pattern, directly or through a pattern.
func (s *session) isSubscribedTo(name string) bool {
	s.srv.channels.mu.RLock()
	defer s.srv.channels.mu.RUnlock()
	if s.subscriptions.find(name) != nil {
		return true
	}
	for sub := range s.subscriptions.all() {
		if bayeux.Covers(sub.channel.name, name) {
			return true
		}
	}
	return false
}

// answerHistory waits for a page, and puts it into the reply.
func (s *session) answerHistory(name string, request resume.HistoryRequest, reply bayeux.Reply) bayeux.Reply {
	ctx, cancel := context.WithTimeout(s.srv.life, historyTimeout)
	defer cancel()
	var h Earlier
	err := s.srv.durable.journal.Gate().Run(ctx, s, func() (err error) {
		h, err = s.srv.HistoryBefore(ctx, name, request.Before, request.Limit)
		return err
	})
	switch {
	case err != nil:
		return reply.Fail(bayeux.ErrorStoreTimeout)
	case !s.isSubscribedTo(name): // it was removed meanwhile
		return reply.Fail(bayeux.ErrorNotSubscribed)
	}
	page := resume.HistoryPage{Before: h.Before, Gap: h.Gap}
	for _, r := range h.Records {
		if data, ok := s.visibleData(&r); ok {
			page.AddWithTime(r.Channel, data, r.Position, r.User, r.Time)
		}
	}
	reply.Successful = true
	reply.SetExt(resume.HistoryExt, page.JSON())
	return reply
}

// visibleData returns the data of a kept message as the session's extensions leave it, or false if one deletes the message.
func (s *session) visibleData(r *store.Record) (bayeux.RawJSON, bool) {
	own, err := bayeux.Parse(r.Message)
	if err != nil || len(own) != 1 {
		return "", false
	}
	if s.hasOutgoingExtension() && !s.srv.runOutgoingExtensions(s.extensions(), s.asPublic(), &Message{Message: &own[0], sender: r.User}) {
		return "", false
	}
	return own[0].Data, true
}
