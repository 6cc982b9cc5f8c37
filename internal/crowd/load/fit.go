package load

import "fmt"

// reservedDescriptors is the number of file descriptors set aside for uses other than clients.
const reservedDescriptors = 32

// descriptorsNeeded is how many connections the run has at most.
func (c *Config) descriptorsNeeded() int {
	publishers := c.Publishers
	if c.Transport == LongPolling {
		publishers *= 2
		// Disconnects need their own connections, since the clients' connections hold polls.
		publishers += c.AtOnce
	}
	return c.Clients + c.Frozen + publishers + reservedDescriptors
}

// checkDescriptors returns an error if the run needs more file descriptors than are free.
func (c *Config) checkDescriptors(free int) error {
	need := c.descriptorsNeeded()
	if need <= free {
		return nil
	}
	most := free - (need - c.Clients)
	if most < 1 {
		return fmt.Errorf("%d clients need %d open files, but this process may open only %d more; raise ulimit -n", c.Clients, need, free)
	}
	return fmt.Errorf("%d clients need %d open files, but this process may open only %d more; raise ulimit -n or use at most %d clients", c.Clients, need, free, most)
}
