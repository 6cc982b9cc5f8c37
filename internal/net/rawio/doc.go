// Package rawio reads and writes non-blocking sockets at the least cost, on Linux.
//
// It calls recvfrom and sendto, which bypass the checks of the kernel's file layer. It also bypasses Go's scheduler, which
// would prepare for a blocking call and wake its monitor thread. The caller keeps the socket open during a call.
//
// Read and Write return EAGAIN instead of waiting, and repeat a call that a signal has interrupted. Their count of bytes is valid only
// without an error.
package rawio
