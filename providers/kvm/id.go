package kvm

import (
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// idPattern is the form of a provider ID. It names the host so that an instance can be found after
// the placement configuration changes.
const idPattern = "hosts/<host>/domains/<name>"

// location returns the prefix of a host's IDs. Inventory.Omitted uses it for unreachable hosts.
func location(host string) string { return "hosts/" + host }

func formatID(host, name string) string { return location(host) + "/domains/" + name }

// parseID returns the host and domain name in id. A malformed ID is ErrPermanent.
func parseID(id string) (host, name string, err error) {
	parts, err := providerkit.ParseID(idPattern, id)
	if err != nil {
		return "", "", err
	}
	return parts[0], parts[1], nil
}
