package comet

// SetSender names the user who has published the message. A policy, authorizer or incoming extension may call it for a
// client's publish.
func (m *Message) SetSender(user string) { m.sender = user }
