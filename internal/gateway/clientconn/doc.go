// Package clientconn accepts and counts the connections of the gateway's clients.
//
// A Listener serves HTTP and SOCKS5 on one port, and tells them apart by the first byte. Its Conn knows what
// the HTTP server does not tell: whether it is between two requests, and whether its client has left.
package clientconn
