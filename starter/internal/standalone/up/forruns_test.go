package up

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/starter/internal/inventory"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

func TestBeforeRun_AllowsDeletionOnlyAfterEmptyListings(t *testing.T) {
	t.Parallel()
	instance := inventory.Listing{Resources: []inventory.Resource{{}}}
	unanswered := inventory.Listing{Backends: []inventory.Backend{{Err: errors.New("down")}}}
	creating := inventory.Listing{Backends: []inventory.Backend{{Pending: []string{"proxy-a"}}}}
	for name, row := range map[string]struct {
		found findings
		want  statedir.BeforeRun
	}{
		"a new folder":             {findings{}, statedir.HadNothing},
		"a fleet that has none":    {findings{hasFleet: true}, statedir.HadDatabase},
		"a stopped fleet":          {findings{hasFleet: true, existing: instance}, statedir.HadInstances},
		"a lost database":          {findings{existing: instance}, statedir.HadInstances},
		"a backend that is down":   {findings{hasFleet: true, existing: unanswered}, statedir.HadInstances},
		"a create that may finish": {findings{hasFleet: true, existing: creating}, statedir.HadInstances},
	} {
		require.Equal(t, row.want, row.found.beforeRun(), name)
	}
}
