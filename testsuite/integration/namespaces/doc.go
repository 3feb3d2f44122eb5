// Package namespaces tests open proxy detection with squid, tinyproxy, a client and an outsider
// in separate network namespaces. Run it with `make test-netns`, as root on Linux.
package namespaces
