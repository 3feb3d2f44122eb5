package local

import (
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// idPrefix starts every provider ID: "local/<name>".
const idPrefix = "local/"

func formatID(name string) string { return idPrefix + name }

// parseID returns the instance name in id. A malformed ID is ErrPermanent.
func parseID(id string) (string, error) {
	parts, err := providerkit.ParseID(idPrefix+"<name>", id)
	if err != nil {
		return "", err
	}
	return parts[0], nil
}
