package hetzner

import (
	"fmt"
	"strconv"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// An ID holds the server's number, so that a late delete cannot remove a successor of the same name.
const idPattern = "servers/<number>/<name>"

func idOf(server *hcloud.Server) string {
	for _, name := range []string{server.Labels[labelName], server.Name} {
		if providerkit.IsDNSLabel(name) {
			return fmt.Sprintf("servers/%d/%s", server.ID, name)
		}
	}
	return fmt.Sprintf("servers/%d/unnamed", server.ID)
}

func parseID(id string) (int64, error) {
	parts, err := providerkit.ParseID(idPattern, id)
	if err != nil {
		return 0, err
	}
	number, err := strconv.ParseInt(parts[0], 10, 64)
	if err != nil || number == 0 {
		return 0, providerkit.Permanentf("providerID: %q is not of the form %s", id, idPattern)
	}
	return number, nil
}
