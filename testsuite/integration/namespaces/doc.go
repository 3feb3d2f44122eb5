// Package namespaces tests open proxy detection with squid, tinyproxy, a client and an outsider
// in separate network namespaces. It also runs docs/guides/own-servers.md there. Run it with
// `make test-netns`, as root on Linux.
package namespaces
