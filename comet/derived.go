package comet

// What package presence needs of a server.

// Derive sets channels aside on which the program tells about other channels. For such a derived channel, source
// returns the channel that it is about, and for any other the empty string. It must be quick, and must not call the
// server. Call Derive before the first request. Of several functions, the first that names a source counts.
//
// A client may subscribe to a derived channel exactly if it may subscribe to the source: the policy and the authorizers
// are asked about that instead. It is refused if the source is a pattern. Nobody can publish on a derived channel, and
// the cloud does not hear of it. Its only messages are those of [Session.Deliver], so no pattern gets any.
func (s *Server) Derive(source func(channel string) string) {
	s.channels.sources = append(s.channels.sources, source)
}

// Derived reports whether a channel was set aside with [Server.Derive].
func (s *Server) Derived(channel string) bool { return s.channels.derived(channel) }

func (c *channels) derived(name string) bool { return c.sourceOf(name) != "" }

func (c *channels) sourceOf(name string) string {
	for _, source := range c.sources {
		if about := source(name); about != "" {
			return about
		}
	}
	return ""
}

// Subscribed reports whether the session is subscribed to exactly this channel or pattern.
func (h *Session) Subscribed(channel string) bool {
	h.srv.channels.mu.RLock()
	defer h.srv.channels.mu.RUnlock()
	return h.subscriptions.of(channel) != nil
}
