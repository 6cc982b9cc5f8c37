//go:build !linux

package accept

// networkErrors is empty, because only Linux passes on the errors of a new connection.
var networkErrors []error
