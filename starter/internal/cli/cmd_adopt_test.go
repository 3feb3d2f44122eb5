package cli

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	adoptionact "github.com/egressfleet/egressfleet/activities/adoption"
	"github.com/egressfleet/egressfleet/activities/ownership"
	"github.com/egressfleet/egressfleet/activities/providererr"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	"github.com/egressfleet/egressfleet/workflows/adoption"
)

// fakeAdoption returns a fixed report and records the workflow input.
type fakeAdoption struct {
	fakeFleet
	found adoption.Provider
	input *adoption.Input
}

func (b fakeAdoption) RunSweep(_ context.Context, s schedules.Schedule, in, result any) error {
	if s.Workflow == adoption.WorkflowType {
		*b.input = in.(adoption.Input)
		result.(*adoption.Result).Providers = []adoption.Provider{b.found}
	}
	return nil
}

func TestAdopt_IsDryRunWithoutYes(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		args []string
		want adoption.Input
	}{
		"no flags": {[]string{"adopt"}, adoption.Input{Plan: true}},
		"yes":      {[]string{"adopt", "--yes"}, adoption.Input{}},
		"one provider, and orphans": {
			[]string{"adopt", "--yes", "--provider", "gcp", "--orphans"},
			adoption.Input{Providers: []string{"gcp"}, Orphans: true},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := fakeAdoption{input: &adoption.Input{}, found: adoption.Provider{AdoptReport: adoptionact.AdoptReport{
				Provider: "gcp", Listed: 7, Owned: 7,
			}}}
			_, errOut, code := run(t.Context(), &b, "", tc.args...)
			require.Zero(t, code, errOut)
			require.Equal(t, tc.want, *b.input)
		})
	}
}

func TestAdopt_FailsWhenIncomplete(t *testing.T) {
	t.Parallel()
	claim := adoptionact.Finding{ID: "a/b", Owner: "default/x", Reason: ownership.ReasonAdoptable, Adopt: true}
	failed := claim
	failed.Error = "not adopted: connection refused"
	for name, tc := range map[string]struct {
		found   adoption.Provider
		wantErr string // expected on stderr; empty for success
	}{
		"all were adopted": {
			adoption.Provider{AdoptReport: adoptionact.AdoptReport{Adopted: 1, Findings: []adoptionact.Finding{claim}}}, "",
		},
		"orphans are ignored": {adoption.Provider{AdoptReport: adoptionact.AdoptReport{Orphans: 3, Deleting: 1}}, ""},
		"listing failed": {
			adoption.Provider{Fault: &providererr.Fault{Text: "no route"}}, "was skipped: no route",
		},
		"partial listing": {
			adoption.Provider{AdoptReport: adoptionact.AdoptReport{Omitted: []string{"host-b"}}}, "could not list host-b",
		},
		"one was left": {adoption.Provider{AdoptReport: adoptionact.AdoptReport{NotAdoptable: 2}}, "could not be adopted: 2"},
		"one failed": {
			adoption.Provider{AdoptReport: adoptionact.AdoptReport{Adoptable: 1, Findings: []adoptionact.Finding{failed}}},
			"could not be adopted: 1",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			out, errOut, code := run(t.Context(), &fakeAdoption{input: &adoption.Input{}, found: tc.found}, "", "adopt", "--yes")
			require.Contains(t, out, "ADOPTABLE")
			if tc.wantErr == "" {
				require.Zero(t, code, errOut)
				return
			}
			require.Equal(t, exitFailure, code)
			require.Contains(t, errOut, "incomplete")
			require.Contains(t, errOut, tc.wantErr)
		})
	}
}

func TestAdopt_TableShowsActions(t *testing.T) {
	t.Parallel()
	claims := []adoptionact.Finding{
		{ID: "a/1", Owner: "default/x", Reason: "Unreadable", Detail: "bad mark"},
		{ID: "a/2", Owner: "default/y", Reason: "Adoptable", Adopt: true, CloudInit: "secret", CreatedAt: noon.Add(-day)},
	}
	r := adoption.Result{Providers: []adoption.Provider{{AdoptReport: adoptionact.AdoptReport{
		Provider: "gcp", Listed: 9, Owned: 4, Adoptable: 2, NotAdoptable: 3, Findings: claims,
	}}}}
	require.Equal(t, `PROVIDER  LISTED  OWNED  ADOPTABLE  ADOPTED  SKIPPED  ORPHANS
gcp       9       4      2          0        3        0

-      PROXY      ID   AGE  CLOUD-INIT  REASON      DETAIL
kept   default/x  a/1  -    -           Unreadable  bad mark
adopt  default/y  a/2  1d   secret      Adoptable   -

nothing was adopted; pass --yes to adopt these 2 instances
`, adoptTable(view{now: noon}, r, true))

	claims[1].Adopted = true
	out := adoptTable(view{now: noon}, r, false)
	require.Contains(t, out, "adopted  default/y")
	require.NotContains(t, out, "nothing was adopted")
}
