// Package stockproxies tests the prober against Debian's squid and tinyproxy. Run it with `make
// test-tools`.
package stockproxies
