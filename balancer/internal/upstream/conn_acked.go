package upstream

// ackCounts holds the TCP byte counts that show whether a comet can have read any of an unanswered request.
type ackCounts struct {
	atOpen uint64 // bytes that precede those counted, which are the SYN and any PROXY header; 0: the system does not count them
	before uint64 // bytes that the kernel was given before the present request
}

// provesUnread reports whether acked proves that no byte of the current request has arrived.
func (a *ackCounts) provesUnread(acked uint64, known bool) bool {
	return a.atOpen > 0 && known && acked <= a.atOpen+a.before
}

// written returns how many bytes the kernel has been given. With TLS, those are the encrypted ones.
func (c *Conn) written() uint64 {
	if c.tls != nil {
		return c.tls.Written()
	}
	return c.sent
}

// acked is [Acked] for the connection, wherever that is served.
func (c *Conn) acked() (n uint64, known bool) {
	switch {
	case c.atOpen == 0:
		return 0, false
	case c.blocking != nil:
		return Acked(c.kernelSocket())
	}
	return ackedInLoop(&c.Sock)
}

// isRequestUnacked tells whether it is certain that nothing of the present request was acknowledged.
func (c *Conn) isRequestUnacked() bool { return c.provesUnread(c.acked()) }

// hasBytesInFlight reports whether the server is known not to have acknowledged all that was written.
func (c *Conn) hasBytesInFlight() bool {
	acked, known := c.acked()
	return known && acked < c.atOpen+c.written()
}
