package config

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"github.com/egressfleet/egressfleet/internal/base/hostname"
)

const (
	keyPeers      = "gateway.peers"
	keySharedRate = "gateway.sharedRate"
)

// setPeers never quotes an entry, because a pasted proxy URL would hold a token.
func setPeers(dst *[]string, text string) error {
	var peers []string
	for i, entry := range strings.Split(text, ",") {
		entry = strings.TrimSpace(entry)
		if entry == "" {
			continue
		}
		if !isHostAndPort(entry) {
			return fmt.Errorf("entry %d is not HOST:PORT without a scheme or login, such as gateways.example:8888 "+
				"or [fd00::1]:8888", i+1)
		}
		peers = append(peers, entry)
	}
	*dst = peers
	return nil
}

func isHostAndPort(text string) bool {
	host, portText, err := net.SplitHostPort(text)
	if err != nil {
		return false
	}
	if port, err := strconv.ParseUint(portText, 10, 16); err != nil || port == 0 {
		return false
	}
	if _, err := netip.ParseAddr(host); err == nil {
		return true
	}
	_, err = hostname.Parse(host)
	return err == nil
}

func sharingSettings() []setting {
	return []setting{
		{
			keySharedRate, "gateway-shared-rate", on, "with gateway.peers, apply gateway.siteRate and the rates of " +
				"gateway.sites to all gateways together; false applies them to each gateway",
			func(c *Config, v string) error { return setBool(&c.Gateway.SharedRate, v) },
		},
	}
}

// validateSharing applies only to the gateway role, so other roles may read the same file without gateway.peers.
// The default needs no peers, because it is also that of a gateway on its own.
func (g Gateway) validateSharing(isDefault bool) error {
	if g.SharedRate && !isDefault && len(g.Peers) == 0 {
		return errors.New("gateway.sharedRate: needs gateway.peers, or each gateway would use the whole rate; " +
			"list all gateways there, or unset gateway.sharedRate")
	}
	return nil
}
