package engine

// Alone tells whether the node runs, and has no connection to another node.
func (e *Engine) Alone() bool {
	s := e.serving.Load()
	return s != nil && s.NumRemotes() == 0
}
