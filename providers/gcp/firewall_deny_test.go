package gcp_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"cloud.google.com/go/compute/apiv1/computepb"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/gcp"
	"github.com/egressfleet/egressfleet/providers/shared/diagnosis"
	"github.com/egressfleet/egressfleet/providers/shared/upkeep"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
)

const (
	client    = "203.0.113.5" // in the sourceRanges of managedFirewall
	stranger  = "192.0.2.9"
	neighbour = "10.128.0.9" // another VM of the default network
)

// newDefaultNetwork returns a provider with a managed firewall, in a project that has Google's default rules.
func newDefaultNetwork(t *testing.T) *fixture {
	t.Helper()
	f := newFixture(t, managedFirewall)
	f.cloud.AddDefaultRules(project)
	return f
}

// openPorts returns which of SSH, the proxy's port and RDP source can reach on an instance.
func (f *fixture) openPorts(id, source string) (open []int) {
	for _, port := range []int{22, 3128, 3389} {
		if f.cloud.Admits(f.machine(id).Message(), netip.MustParseAddr(source), port) {
			open = append(open, port)
		}
	}
	return open
}

func (f *fixture) requireOnlyClientAdmitted(id string) {
	f.Helper()
	require.Equal(f, []int{3128}, f.openPorts(id, client))
	require.Empty(f, f.openPorts(id, stranger))
	require.Empty(f, f.openPorts(id, neighbour))
}

// plantUsersVM adds a VM that is not the provider's, but has the same networkTag.
func (f *fixture) plantUsersVM() (id string) {
	f.cloud.Plant(gcefake.Place{Zone: zoneA, Name: "users-own"}, &computepb.Instance{
		Tags:              &computepb.Tags{Items: []string{"egress-proxy"}},
		NetworkInterfaces: []*computepb.NetworkInterface{{Network: new("global/networks/default")}},
	})
	return "zones/" + zoneA + "/instances/users-own"
}

func (f *fixture) tags(id string) []string { return f.machine(id).Message().GetTags().GetItems() }

func (f *fixture) setTags(id string, tags ...string) {
	f.Helper()
	fingerprint := f.machine(id).Message().GetTags().GetFingerprint()
	body, err := json.Marshal(map[string]any{"items": tags, "fingerprint": fingerprint})
	require.NoError(f, err)
	require.Equal(f, http.StatusOK, f.post("/compute/v1/projects/"+project+"/"+id+"/setTags", string(body)))
}

func (f *fixture) editRule(name, patch string) {
	f.Helper()
	require.Equal(f, http.StatusOK, f.send(http.MethodPatch, rulesPath+name, patch))
}

func (f *fixture) deleteRule(name string) {
	f.Helper()
	require.Equal(f, http.StatusOK, f.send(http.MethodDelete, rulesPath+name, ""))
	f.settle()
}

// listAfter lists with the provider's clock ahead, and lets the changes finish.
func (f *fixture) listAfter(ahead time.Duration) {
	f.Helper()
	gcp.SetClock(f.Provider, func() time.Time { return time.Now().Add(ahead) })
	f.list()
	f.settle()
}

func TestFirewall_OverridesDefaultRules(t *testing.T) {
	t.Parallel()
	f := newDefaultNetwork(t)
	id := f.create(request())
	f.requireOnlyClientAdmitted(id)
	require.Equal(t, []string{"egress-proxy", ownTag}, f.tags(id))
}

func TestFirewall_UsersRuleAdmitsSSH(t *testing.T) {
	t.Parallel()
	f := newDefaultNetwork(t)
	id := f.create(request())
	require.Equal(t, http.StatusOK, f.post(strings.TrimSuffix(rulesPath, "/"), `{"name": "ssh",
		"targetTags": ["egress-proxy"], "sourceRanges": ["192.0.2.9/32"],
		"allowed": [{"IPProtocol": "tcp", "ports": ["22"]}]}`))
	f.list()
	require.Equal(t, []int{22}, f.openPorts(id, stranger))
}

func TestFirewall_TouchesNoOtherVM(t *testing.T) {
	t.Parallel()
	f := newDefaultNetwork(t)
	others := []string{f.plantUsersVM()}
	manual := f.cfg
	manual.Firewall, manual.SourceRanges = "manual", nil
	for name, installation := range map[string]string{providerName: "other", "other": installation} {
		p, err := gcp.New(t.Context(), name, installation, manual)
		require.NoError(t, err)
		id, err := p.Create(t.Context(), request(func(r *providers.CreateRequest) { r.Installation = installation }))
		require.NoError(t, err)
		require.NoError(t, p.Close())
		others = append(others, id)
	}

	f.create(request())
	f.listAfter(time.Hour)
	for _, id := range others {
		require.Equal(t, []string{"egress-proxy"}, f.tags(id))
		require.Equal(t, []int{22, 3389}, f.openPorts(id, client), "only Google's rules apply")
	}
}

func TestFirewall_TagDiffersBetweenProviders(t *testing.T) {
	t.Parallel()
	f := newFixture(t, managedFirewall)
	seen := map[string]bool{}
	for _, c := range []struct{ project, installation, name string }{
		{project, "a", "b"}, {project, "a", "b-c"}, {project, "a-b", "b"}, {project, "a-b", "c"}, {otherProject, "a", "b"},
	} {
		f.cfg.Project = c.project
		p, err := gcp.New(t.Context(), c.name, c.installation, f.cfg)
		require.NoError(t, err)
		tag := gcp.Build(t, p, request(), zoneA).GetTags().GetItems()[1]
		require.NoError(t, p.Close())
		require.False(t, seen[tag], c)
		seen[tag] = true
	}
}

func TestFirewall_UndoesEdits(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ rule, patch string }{
		{denyName, ""}, // deleted
		{denyName, `{"disabled": true}`},
		{denyName, `{"priority": 65535}`},
		{denyName, `{"priority": 1}`},
		{denyName, `{"sourceRanges": ["198.18.0.0/15"]}`},
		{denyName, `{"destinationRanges": ["198.18.0.0/15"]}`},
		{denyName, `{"targetTags": ["other"]}`},
		{denyName, `{"denied": [{"IPProtocol": "udp"}]}`},
		{ruleName, ""},
		{ruleName, `{"disabled": true}`},
		{ruleName, `{"priority": 65533}`},
		{ruleName, `{"targetTags": ["other"]}`},
		{ruleName, `{"allowed": [{"IPProtocol": "tcp", "ports": ["3128", "20-30"]}]}`},
		{ruleName, `{"allowed": [{"IPProtocol": "tcp", "ports": ["3128"]}, {"IPProtocol": "tcp"}]}`},
		{ruleName, `{"allowed": [{"IPProtocol": "udp", "ports": ["3128"]}]}`},
	} {
		t.Run(c.rule+c.patch, func(t *testing.T) {
			t.Parallel()
			f := newDefaultNetwork(t)
			id := f.create(request())
			listTwice := func() { // the first may only delete the rule
				f.listAfter(0)
				f.listAfter(0)
			}
			for _, repair := range []func(){listTwice, func() { f.create(request()) }} {
				if c.patch == "" {
					f.deleteRule(c.rule)
				} else {
					f.editRule(c.rule, c.patch)
				}
				repair()
				f.requireOnlyClientAdmitted(id)
			}
		})
	}
}

func TestFirewall_ListingChangesNothingThatIsRight(t *testing.T) {
	t.Parallel()
	f := newDefaultNetwork(t)
	f.waitRunning(f.create(request()))
	f.editRule(ruleName, `{"priority": 900}`) // ahead of a rule of the user's
	before := len(f.cloud.Calls())
	f.listAfter(time.Hour)
	for _, call := range f.cloud.Calls()[before:] {
		require.Contains(t, []string{"firewalls.get", "instances.aggregatedList", "disks.aggregatedList"}, call.Method)
	}
}

// createAsEarlierRelease leaves an instance and a rule as release 0.9.0 made them.
func (f *fixture) createAsEarlierRelease() (id string) {
	f.Helper()
	id = f.create(request())
	f.waitRunning(id)
	f.setTags(id, "egress-proxy")
	f.editRule(ruleName, `{"targetTags": ["egress-proxy"]}`)
	f.deleteRule(denyName)
	require.Equal(f, []int{22, 3389}, f.openPorts(id, stranger))
	return id
}

func TestFirewall_ClosesInstancesOfEarlierRelease(t *testing.T) {
	t.Parallel()
	f := newDefaultNetwork(t)
	id, usersVM := f.createAsEarlierRelease(), f.plantUsersVM()
	f.setTags(id, "egress-proxy", "added-by-user")

	f.listAfter(time.Hour)
	f.requireOnlyClientAdmitted(id)
	require.Equal(t, []string{"egress-proxy", "added-by-user", ownTag}, f.tags(id))

	f.listAfter(2 * time.Hour)
	f.requireOnlyClientAdmitted(id)
	require.Equal(t, []int{22, 3389}, f.openPorts(usersVM, client), "the rule no longer targets networkTag")
}

func TestFirewall_KeepsAdmittingClientsToInstanceWithoutTag(t *testing.T) {
	t.Parallel()
	f := newDefaultNetwork(t)
	old, other := f.createAsEarlierRelease(), f.create(request())
	require.Contains(t, f.openPorts(old, client), 3128, "after a create")
	f.waitRunning(other)
	f.setTags(other, "egress-proxy")

	heal := f.cloud.Inject(gcefake.Fault{
		Method: "instances.setTags", Name: placeOf(old).Name, Answer: gcefake.Captured("get-500"),
	})
	f.listAfter(time.Hour)
	f.listAfter(2 * time.Hour)
	require.Contains(t, f.openPorts(old, client), 3128, "while it cannot be tagged")
	f.requireOnlyClientAdmitted(other)

	heal()
	f.list()
	f.requireOnlyClientAdmitted(old)
}

func TestFirewall_NoInstanceWithoutTheRuleThatDenies(t *testing.T) {
	t.Parallel()
	f := newFixture(t, managedFirewall)
	heal := f.cloud.Inject(gcefake.Fault{
		Method: "firewalls.insert", Name: denyName, Answer: gcefake.Captured("create-403-quotaExceeded"),
	})
	req := request()
	_, err := f.Create(t.Context(), req)
	require.ErrorIs(t, err, providers.ErrQuotaExceeded)
	require.ErrorContains(t, err, denyName)
	require.Zero(t, f.cloud.Count("instances.insert"))
	require.Empty(t, f.cloud.Firewalls())

	heal()
	f.requireOnlyClientAdmitted(f.create(req))
}

func TestFirewall_RestoresRuleWhoseInsertFailsLate(t *testing.T) {
	t.Parallel()
	f := newDefaultNetwork(t)
	f.cloud.FailLate(gcefake.Late{
		Method: "firewalls.insert", Name: denyName, Times: 1, Failure: gcefake.Failed("op-quota", project, zoneA, denyName),
	})
	id := f.create(request())
	f.settle()
	f.requireOnlyClientAdmitted(id)
}

func TestFirewall_ListingDeletesRulesOfFailedCreate(t *testing.T) {
	t.Parallel()
	f := newFixture(t, managedFirewall)
	f.cloud.Inject(gcefake.Fault{Method: "firewalls.insert", Name: ruleName, Answer: gcefake.Captured("get-500")})
	_, err := f.Create(t.Context(), request())
	require.Error(t, err)

	f.list()
	require.Contains(t, f.settledRules(), denyName, "a create may still need it")
	f.listAfter(time.Hour)
	f.list()
	require.Empty(t, f.settledRules())
}

func TestFirewall_RefusesInstanceOnAnotherNetworkThanTheRules(t *testing.T) {
	t.Parallel()
	f := newDefaultNetwork(t)
	old := f.create(request())
	f.cloud.AddNetwork("proxies")
	f.cfg.Network = "proxies"
	f.Provider = f.reopen(installation)

	_, err := f.Create(t.Context(), request())
	require.ErrorIs(t, err, providers.ErrPermanent)
	require.ErrorContains(t, err, "belongs to the network default")
	f.editRule(denyName, `{"disabled": true}`)
	f.list()
	f.requireOnlyClientAdmitted(old)

	f.remove(old)
	f.requireOnlyClientAdmitted(f.create(request()))
}

func TestFirewall_WaitsForTheDeletionOfAnotherNetworksRule(t *testing.T) {
	t.Parallel()
	f := newDefaultNetwork(t)
	f.create(request())
	for _, rule := range f.cloud.Firewalls() {
		if rule.GetName() == denyName {
			mark := fmt.Sprintf(`{"deleting": %q, `, time.Now().Format(time.RFC3339))
			f.editRule(denyName, fmt.Sprintf(`{"description": %q}`, strings.Replace(rule.GetDescription(), "{", mark, 1)))
		}
	}
	f.settle()
	f.cloud.AddNetwork("proxies")
	f.cfg.Network = "proxies"
	f.Provider = f.reopen(installation)
	gcp.SetPollTimeout(f.Provider, 200*time.Millisecond)

	_, err := f.Create(t.Context(), request())
	require.ErrorIs(t, err, providers.ErrTransient)
}

func TestFirewall_StaysClosedUntilInstanceIsGone(t *testing.T) {
	t.Parallel()
	f := newDefaultNetwork(t)
	stopping, other := f.create(request()), f.create(request())
	f.waitRunning(stopping)
	f.machine(stopping).State(gcefake.Stopping)
	f.remove(other)
	require.NoError(t, f.Delete(t.Context(), stopping))
	f.listAfter(time.Hour)
	f.requireOnlyClientAdmitted(stopping)
}

func TestFirewall_StoppingInstanceBringsNoRuleBack(t *testing.T) {
	t.Parallel()
	f := newFixture(t, managedFirewall)
	id := f.create(request())
	f.waitRunning(id)
	f.machine(id).State(gcefake.Stopping)
	f.deleteRule(denyName)
	f.deleteRule(ruleName)
	f.list()
	require.Empty(t, f.settledRules())
}

func TestFirewall_TeardownsListingDeletesUnusedRules(t *testing.T) {
	t.Parallel()
	f := newFixture(t, managedFirewall)
	id := f.create(request())
	listStopped := func() {
		_, err := f.ListByTag(upkeep.Stopped(t.Context()))
		require.NoError(t, err)
	}
	listStopped()
	require.Len(t, f.settledRules(), 2)

	require.NoError(t, f.Delete(t.Context(), id))
	f.settle()
	listStopped()
	require.Empty(t, f.settledRules())
}

func TestPruneShared_WaitsForDeletionAndNamesWhatIsLeft(t *testing.T) {
	t.Parallel()
	f := newFixture(t, managedFirewall)
	f.machine(f.create(request())).Vanish()
	slow := defaultPace()
	slow.Running = 20 * step
	f.cloud.SetPace(slow)
	prune := func() []string {
		left, err := f.Provider.(diagnosis.Sharer).PruneShared(t.Context())
		require.NoError(t, err)
		return left
	}

	heal := f.cloud.Inject(gcefake.Fault{Method: "firewalls.delete", Name: denyName, Answer: gcefake.Captured("get-500")})
	require.Equal(t, []string{"firewall rule " + denyName}, prune())
	heal()
	require.Empty(t, prune())
	require.Empty(t, f.cloud.Firewalls())
}
