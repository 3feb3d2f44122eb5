package gatewayrole

import (
	"net"
	"os"
)

// gatewayName returns the host:port by which responses name this process's gateway. The machine's name replaces
// an address such as 0.0.0.0, which every gateway would have.
func gatewayName(address string) string {
	host, port, err := net.SplitHostPort(address)
	if err != nil || !net.ParseIP(host).IsUnspecified() {
		return address
	}
	machine, err := os.Hostname()
	if err != nil {
		return address
	}
	return net.JoinHostPort(machine, port)
}
