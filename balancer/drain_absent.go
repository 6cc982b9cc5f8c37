package balancer

// AbsentDrains returns the sorted names of drained servers that this balancer does not know: they have left the list or
// the gossip, or only another balancer knows them. A server that does not gossip is named by its URL. Such a drain
// applies to the next server with that name or URL, unless its name= differs, until [Balancer.Undrain] ends it.
func (b *Balancer) AbsentDrains() []string { return b.fleet.AbsentDrains() }

// nameToUndrain resolves user input like cometName. If that leads to no drain, the input may be the name, or the host and
// port, of a drained server that is absent.
func (b *Balancer) nameToUndrain(input string) (string, error) {
	name, err := b.cometName(input)
	if isDrained := err == nil && b.fleet.Orders().Comets[name].Drains(); isDrained {
		return name, nil
	}
	for _, absent := range b.AbsentDrains() {
		if server := (CometStatus{Name: absent}); input == server.Name || input == server.Called() {
			return absent, nil
		}
	}
	return name, err
}
