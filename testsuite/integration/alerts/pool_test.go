//go:build tools

package alerts_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/workflows/pool"
)

const (
	stalledPool = "stalled" // names a provider that is not configured
	missingPool = "missing" // its workflow is terminated
)

// maxAgeTimeout allows for the shortest maxAge, and for the margin by which a member must exceed it.
const maxAgeTimeout = 8 * time.Minute

// The first member cannot be deleted and uses up the surge, so the second cannot be rotated.
func TestPoolAlerts_FireAndResolveWhenDeletesFail(t *testing.T) {
	t.Parallel()
	const name, stranded, maxAge = "shop", "EgressfleetPoolMembersStranded", "EgressfleetPoolMaxAgeExceeded"
	const spec = "{replicas: 1, rotation: {maxAge: %s}, " +
		"template: {spec: {provider: gcp, port: 3128, drainTimeout: 0s, healthCheck: {disabled: true}}}}"
	f := newFixture(t)
	f.cloud.Addresses(func(n uint64) string { return fmt.Sprintf("127.0.9.%d", n%250+1) })
	f.cloud.Inject(gcefake.Fault{Method: "instances.delete", Answer: gcefake.Captured("get-503-backend")})
	f.Run("egressfleet", "apply", "--wait", "-f", f.selectPoolWith(name, fmt.Sprintf(spec, "1m")))
	f.Run("egressfleet", "rotate", name)
	f.waitFiring(stranded, true)
	require.Eventually(t, func() bool { return f.firingIs(maxAge, true) }, maxAgeTimeout, time.Second, maxAge)

	f.followRunbook(stranded)
	f.selectPoolWith(name, fmt.Sprintf(spec, "1h"))
	f.followRunbook(maxAge)
	f.waitFiring(maxAge, false)

	f.cloud.Heal()
	members, err := f.fleet.List(t.Context(), "default")
	require.NoError(t, err)
	for _, m := range members {
		if m.Status.Phase == v1.PhaseDeleting { // its next attempt may be minutes away
			f.Shell(`bin/egressfleet retry ` + m.Metadata.Name + ` || test $? = 3`)
		}
	}
	f.waitFiring(stranded, false)
}

// selectPool writes the document of a Pool of one member, and points the runbook variables at it.
func (f *fixture) selectPool(name, provider string) (file string) {
	return f.selectPoolWith(name, fmt.Sprintf("{replicas: 1, template: {spec: {provider: %s, port: 3128}}}", provider))
}

func (f *fixture) selectPoolWith(name, spec string) (file string) {
	file = f.Write(name+".yaml", fmt.Sprintf("kind: Pool\nmetadata: {name: %s}\nspec: %s\n", name, spec))
	f.Setenv("NAMESPACE", "default")
	f.Setenv("POOL", name)
	f.Setenv("POOL_FILE", file)
	return file
}

func (f *fixture) causePoolAlerts() {
	f.Run("egressfleet", "apply", "-f", f.selectPool(stalledPool, "unknown"))
	f.Run("egressfleet", "apply", "--wait", "-f", f.selectPool(missingPool, "local"))
	require.NoError(f.T, f.temporal.TerminateWorkflow(f.T.Context(),
		pool.WorkflowID("default", missingPool), "", "trigger the alert"))
	for _, alert := range []string{"EgressfleetPoolStalled", "EgressfleetPoolUnavailable", "EgressfleetPoolMissing"} {
		f.waitFiring(alert, true)
	}
}

// resolvePoolAlerts follows the runbooks, and deletes the Pools because their members count as open proxies.
func (f *fixture) resolvePoolAlerts() {
	f.followRunbook("EgressfleetPoolMissing")
	f.waitFiring("EgressfleetPoolMissing", false)
	f.selectPool(stalledPool, "local")
	f.followRunbook("EgressfleetPoolUnavailable")
	f.followRunbook("EgressfleetPoolStalled")
	f.waitFiring("EgressfleetPoolStalled", false)
	f.waitFiring("EgressfleetPoolUnavailable", false)
	for _, name := range []string{stalledPool, missingPool} {
		fleettest.Eventually(f.T, func() bool {
			p, err := f.fleet.GetPool(f.T.Context(), "default", name)
			return err == nil && p.Settled()
		}, "%s settles", name)
		_, err := f.fleet.DeletePool(f.T.Context(), "default", name, v1.Deletion{Reason: "done"}, fleet.Request{Force: true})
		require.NoError(f.T, err)
	}
}
