package hetzner

import (
	"fmt"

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
