package accept

import "syscall"

// networkErrors belong to the new connection and not to the listener. Linux passes them on, and accept(2) says to try again.
var networkErrors = []error{
	syscall.ENETDOWN, syscall.EPROTO, syscall.ENOPROTOOPT, syscall.EHOSTDOWN, syscall.ENONET, syscall.EHOSTUNREACH, syscall.EOPNOTSUPP,
	syscall.ENETUNREACH, syscall.ETIMEDOUT,
}
