package cli

import (
	"fmt"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleetview"
)

func pointers(proxies []v1.Proxy) []*v1.Proxy { return fleetview.NewListing(proxies, 0).Proxies }

func (a *app) warnMissing(missing []v1.MissingPool) {
	for _, m := range missing {
		a.warn("pool %s/%s does not exist; %s", m.Namespace, m.Name, missingPoolFix(m))
	}
}

func missingPoolFix(m v1.MissingPool) string {
	return fmt.Sprintf("apply it again to take back its members (%d), or delete those that %s lists",
		m.Members, suggest(m.Namespace, "get --pool "+m.Name))
}
