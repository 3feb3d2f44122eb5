// Package descriptors keeps some of the process's file descriptors free of the gateway's sockets.
//
// The connection limits normally see to that, but they can be set too high. A process without a free
// descriptor cannot read its tokens file, and so could not revoke the token that has taken them all.
//
// The kernel always hands out the lowest free number. Refusing each socket with a high number therefore
// keeps those numbers free, and needs no count that could go wrong.
package descriptors

import "syscall"

// reserved covers the relay's 64 for pipes, with the rest for files, Temporal and the metrics endpoint.
const reserved = 96

// Limit is the process's limit on open files. The zero Limit reserves nothing.
type Limit int

// Check returns syscall.EMFILE if a new socket has taken one of the reserved descriptors.
func (l Limit) Check(socket syscall.RawConn) error {
	if l <= 0 {
		return nil
	}
	var number uintptr
	if err := socket.Control(func(fd uintptr) { number = fd }); err != nil {
		return err
	}
	if number >= uintptr(l-min(reserved, l/4)) {
		return syscall.EMFILE
	}
	return nil
}
