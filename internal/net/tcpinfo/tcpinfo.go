// Package tcpinfo asks the kernel what it knows of a TCP connection, without reading from it, and limits what the kernel buffers.
package tcpinfo
