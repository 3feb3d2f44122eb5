package gatewayrole

import (
	"crypto/rand"
	"net"
	"os"
)

// gatewayIDLength gives 60 random bits. A cursor of /v1/requests holds the ID of every gateway, so it is short.
const gatewayIDLength = 12

func newGatewayID() string { return rand.Text()[:gatewayIDLength] }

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
