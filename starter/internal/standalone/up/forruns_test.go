package up

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/starter/internal/backend/inventory"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

func TestBeforeRun_IsNeverGuessed(t *testing.T) {
	t.Parallel()
	instance := inventory.Listing{Resources: []inventory.Resource{{}}}
	unanswered := inventory.Listing{Backends: []inventory.Backend{{Err: errors.New("down")}}}
	partial := inventory.Listing{Resources: instance.Resources, Backends: unanswered.Backends}
	creating := inventory.Listing{Backends: []inventory.Backend{{Pending: []string{"proxy-a"}}}}
	remains := inventory.Listing{Resources: []inventory.Resource{
		{Leftover: true}, {Instance: providers.Instance{Deleting: true}},
	}}
	const undecided = ""
	for name, row := range map[string]struct {
		found findings
		want  statedir.BeforeRun
	}{
		"a new folder":             {findings{}, statedir.HadNothing},
		"a fleet that has none":    {findings{hasFleet: true}, statedir.HadDatabase},
		"only remains":             {findings{hasFleet: true, existing: remains}, statedir.HadDatabase},
		"a stopped fleet":          {findings{hasFleet: true, existing: instance}, statedir.HadInstances},
		"one of two backends":      {findings{hasFleet: true, existing: partial}, statedir.HadInstances},
		"a lost database":          {findings{existing: instance}, statedir.HadInstances},
		"a backend that is down":   {findings{hasFleet: true, existing: unanswered}, undecided},
		"a create that may finish": {findings{hasFleet: true, existing: creating}, undecided},
	} {
		err := row.found.checkListing(true)
		require.Equal(t, row.want == undecided, err != nil, name)
		if err == nil {
			require.Equal(t, row.want, row.found.beforeRun(), name)
		}
	}
}
