// Package supervision is the protocol between "egressfleet up" or "dev" and the workers that it starts.
//
// The supervisor owns the listening sockets, and each worker inherits them. While no worker accepts, the kernel queues
// new connections, so the ports never refuse one. The two processes exchange lines of JSON on a socket pair. A worker
// is replaced like this:
//
//	supervisor → new   Start{Standby}
//	new → supervisor   Prepared    it has done all that can fail, but accepts no connection and runs no activity
//	supervisor → old   HandOver
//	old → supervisor   Released    it has stopped accepting, and saved the gateway's state; it exits with its last client
//	supervisor → new   Serve
//	new → supervisor   Ready
//
// If the new worker exits before Prepared, the old one has noticed nothing.
//
// A supervisor goes on running when a newer worker is installed. So each side ignores the kinds and fields that it does
// not know, and none may change its meaning.
package supervision
