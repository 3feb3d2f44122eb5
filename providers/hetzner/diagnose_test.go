package hetzner_test

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/harness/hcloudfake"
)

// diagnose returns each finding as "RESULT SUBJECT: MESSAGE". It fails the test if the project
// changed or a problem has no fix.
func (f *fixture) diagnose(placement providers.Placement, instances int) (lines []string) {
	f.t.Helper()
	before := f.writes.Load()
	for _, found := range f.p.Diagnose(f.t.Context(), providers.Plan{Placement: placement, Instances: instances}) {
		assert.Equal(f.t, found.Result != providers.FindingOK, found.Fix != "", "the fix of %v", found)
		lines = append(lines, fmt.Sprintf("%s %s: %s", found.Result, found.Subject, found.Message))
	}
	assert.Equal(f.t, before, f.writes.Load(), "writes that the API accepted")
	return lines
}

// requireProblems compares the beginnings of the findings that are not OK, except the quota's.
func requireProblems(t *testing.T, findings []string, want ...string) {
	t.Helper()
	var problems []string
	for _, line := range findings {
		if !strings.HasPrefix(line, "ok ") && !strings.HasPrefix(line, "unknown quota: the API does not report") {
			problems = append(problems, line)
		}
	}
	require.Len(t, problems, len(want))
	for i := range want {
		require.True(t, strings.HasPrefix(problems[i], want[i]), "%q should begin with %q", problems[i], want[i])
	}
}

func TestDiagnose_DescribesANewAccount(t *testing.T) {
	t.Parallel()
	f := newFixture(t, hcloudfake.Options{NewAccount: true})
	f.cfg.SourceRanges, f.cfg.Locations = []string{"auto"}, []string{"fsn1", "hel1"}
	f.configure(fallBackOn("cpx12"))
	require.Equal(t, []string{
		"ok credentials: Hetzner accepts the token",
		"ok permissions: Hetzner did not refuse a write as read-only",
		"ok location fsn1: exists",
		"ok location hel1: exists",
		"warning machine type cx23: may be sold out: Hetzner marks it unavailable in fsn1, hel1, which is not always true",
		"ok machine type cpx12: is offered in fsn1, hel1; only a create shows whether it is in stock",
		"ok image ubuntu-24.04: exists",
		"unknown quota: the API does not report the server limit, which is 5 for a new account and covers all of its " +
			"projects; this project has 0 and needs up to 3",
	}, f.diagnose(providers.Placement{}, 3))
	require.Empty(t, f.Resources())
}

type diagnosisCase struct {
	arrange   func(*fixture)
	placement providers.Placement
	want      []string
}

func runDiagnoses(t *testing.T, cases map[string]diagnosisCase) {
	t.Helper()
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixtureAt(t, hcloudfake.Options{Token: "dummy-s3cret"}, &clock{frozen: day(1)})
			if tc.arrange != nil {
				tc.arrange(f)
			}
			f.p = f.open(installation)
			findings := f.diagnose(tc.placement, 3)
			requireProblems(t, findings, tc.want...)
			require.NotContains(t, fmt.Sprint(findings), "s3cret")
		})
	}
}

func day(n int) time.Time { return time.Date(2027, time.March, n, 0, 0, 0, 0, time.UTC) }

func TestDiagnose_FindsProblemsOfTheTokenAndProject(t *testing.T) {
	t.Parallel()
	when := func(arrange func(*fixture), want ...string) diagnosisCase {
		return diagnosisCase{arrange: arrange, want: want}
	}
	runDiagnoses(t, map[string]diagnosisCase{
		"revoked": when(func(f *fixture) { f.Reject(http.StatusUnauthorized, "unauthorized", "bad dummy-s3cret") },
			"failed credentials: bad [redacted]"),
		"no file": when(func(f *fixture) { require.NoError(f.t, os.Remove(f.TokenFile)) }, "failed credentials: "),
		"down":    when(func(f *fixture) { f.Faults.Break() }, "failed credentials: the API does not respond"),
		"gateway": when(func(f *fixture) { f.Faults.Intercept(reply(http.StatusOK, "{}")) },
			"failed credentials: the API does not respond"),
		"throttled": when(func(f *fixture) { f.SetBudget(0) }, "unknown credentials: could not be checked"),
		"throttled half-way": when(func(f *fixture) { f.SetBudget(2) },
			"unknown placement: could not", "unknown quota: could not"),
		"read-only": when(func(f *fixture) { f.SetReadOnly(true) }, "failed permissions: the token may read, but not"),
		"read-only, former code": when(func(f *fixture) {
			f.answer("/v1/ssh_keys", reply(http.StatusUnauthorized, `{"error":{"code":"token_readonly","message":"no"}}`))
		}, "failed permissions"),
		"write swallowed": when(func(f *fixture) { f.answer("/v1/ssh_keys", reply(http.StatusOK, "{}")) },
			"unknown permissions"),
		"no catalog": when(func(f *fixture) { f.answer("/v1/server_types", reply(http.StatusOK, "{}")) },
			"unknown machine type: could not"),
		"read-only and no images": when(func(f *fixture) {
			f.SetReadOnly(true)
			f.answer("/v1/images", reply(http.StatusBadGateway, ""))
		}, "failed permissions", "unknown image ubuntu-24.04: could not"),
		"named resources": when(func(f *fixture) {
			f.addKey("admin")
			f.cfg.SSHKeys, f.cfg.Firewalls = []string{"admin", "gone"}, []string{"office"}
		}, "failed firewall office: is not in the project", "failed SSH key gone: is not in the project"),
	})
}

func TestDiagnose_FindsProblemsOfLocationsAndTypes(t *testing.T) {
	t.Parallel()
	type placement = providers.Placement
	runDiagnoses(t, map[string]diagnosisCase{
		"none":   {},
		"region": {nil, placement{Region: "mars"}, []string{`failed placement: placement.region: "mars" is not`}},
		"name":   {nil, placement{MachineType: "CX 23"}, []string{"failed placement: placement.machineType"}},
		"locations": {func(f *fixture) { f.cfg.Locations = []string{"fsn1", "fsn2", "ash"} }, placement{}, []string{
			"failed location fsn2: does not exist", "warning location ash: has none of the machine types",
		}},
		"unknown type": {nil, placement{MachineType: "cx11"}, []string{"failed machine type cx11: does not exist"}},
		"elsewhere":    {nil, placement{Zone: "ash"}, []string{"failed machine type cx23: is not, or no longer, offered"}},
		"withdrawn": {
			func(f *fixture) { f.DeprecateType("cx23", day(1)) }, placement{}, []string{"failed machine type cx23: is not"},
		},
		"withdrawn, with a fallback": {func(f *fixture) {
			f.DeprecateType("cx23", day(1))
			f.cfg.FallbackMachineTypes = []string{"cpx12"}
		}, placement{}, []string{"warning machine type cx23: is not"}},
		"deprecated": {func(f *fixture) { f.DeprecateType("cx23", day(2), "hel1") }, placement{}, []string{
			"warning machine type cx23: will be withdrawn from hel1 on 2027-03-02",
		}},
		"marked unavailable": {func(f *fixture) { f.SetStock("cx23", hcloudfake.Unadvertised) }, placement{}, []string{
			"warning machine type cx23: may be sold out",
		}},
	})
}

func TestDiagnose_FindsProblemsOfTheImage(t *testing.T) {
	t.Parallel()
	type placement = providers.Placement
	arm := func(f *fixture) { f.cfg.FallbackMachineTypes = []string{"cax11"} }
	runDiagnoses(t, map[string]diagnosisCase{
		"both architectures": {arm, placement{}, nil},
		"unknown name":       {nil, placement{Image: "plan9"}, []string{"failed image plan9: does not exist"}},
		"unknown snapshot":   {nil, placement{Image: "9"}, []string{"failed image 9: does not exist"}},
		"not for a fallback": {arm, placement{Image: "4711"}, []string{"warning image 4711: is for x86, but cax11 is arm"}},
		"not for the type":   {nil, placement{Image: "4711", MachineType: "cax11"}, []string{"failed image 4711: is for"}},
		"deprecated": {func(f *fixture) { f.DeprecateImage("ubuntu-24.04", day(2)) }, placement{}, []string{
			"warning image ubuntu-24.04: will be withdrawn on 2027-03-02",
		}},
		"withdrawn": {func(f *fixture) { f.DeprecateImage("ubuntu-24.04", day(1)) }, placement{}, []string{
			"failed image ubuntu-24.04: was withdrawn on 2027-03-01",
		}},
		"unfinished snapshot": {func(f *fixture) {
			f.answer("/v1/images/7", reply(http.StatusOK, `{"image":{"id":7,"architecture":"x86","status":"creating"}}`))
		}, placement{Image: "7"}, []string{`failed image 7: has the status "creating"`}},
		"large snapshot": {func(f *fixture) {
			f.answer("/v1/images/7",
				reply(http.StatusOK, `{"image":{"id":7,"architecture":"x86","status":"available","disk_size":80}}`))
		}, placement{Image: "7"}, []string{"failed image 7: needs a disk of 80 GB, but cx23 has 40"}},
	})
}

func TestDiagnose_CountsOwnServersOnceAgainstTheDefaultLimit(t *testing.T) {
	t.Parallel()
	f := newFixture(t, hcloudfake.Options{})
	f.create(request("a"))
	f.create(request("b"))
	f.Plant("foreign", nil)
	for instances, want := range map[int]string{4: "^unknown quota.*has 3 and needs up to 5$", 5: "^warning quota.* 6$"} {
		findings := f.diagnose(providers.Placement{}, instances)
		require.Regexp(t, want, findings[len(findings)-1])
	}
}

func TestDiagnose_ReturnsWhenCancelled(t *testing.T) {
	t.Parallel()
	f := newFixture(t, hcloudfake.Options{})
	f.p.SetCallTimeout(time.Hour)
	ctx, cancel := context.WithCancel(t.Context())
	f.answer("/v1/server_types", func(_ http.ResponseWriter, r *http.Request) {
		cancel()
		<-r.Context().Done()
	})
	findings := f.p.Diagnose(ctx, providers.Plan{Instances: 1})
	require.Contains(t, findings[len(findings)-1].Message, context.Canceled.Error())
}
