// Package sockdiag asks Linux about the TCP sockets of this network namespace; see sock_diag(7). It is several times
// cheaper than reading /proc/net/tcp. On other systems, the package is empty.
package sockdiag
