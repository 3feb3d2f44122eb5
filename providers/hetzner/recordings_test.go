package hetzner_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/harness/hcloudfake"
	"github.com/egressfleet/egressfleet/testsuite/harness/recordings"
)

func TestRecordings(t *testing.T) {
	t.Parallel()
	const id, serverPath = "servers/120704776/spawn-record-1770779245", "/v1/servers/120704776"
	created := time.Date(2026, 2, 11, 3, 7, 26, 0, time.UTC)
	replaying := func(t *testing.T, path string, r *recordings.Recording) *fixture {
		t.Helper()
		f := newFixtureAt(t, hcloudfake.Options{}, &clock{frozen: created})
		f.answer(path, r.ServeHTTP)
		return f
	}
	recordings.Run(t, "hetzner", map[string]recordings.Row{
		"create-server": func(t *testing.T, r *recordings.Recording) {
			require.Equal(t, id, replaying(t, "/v1/servers", r).create(request("a")))

			// A read of a server has the same form as the answer to its create.
			require.Equal(t, providers.Instance{
				ID: id, State: providers.StateProvisioning, Reason: "initializing", MachineType: "cx23",
				IP: "203.0.113.7", EgressIP: "203.0.113.7", CreatedAt: created,
			}, replaying(t, serverPath, r).get(id))
		},
		"delete-server": func(t *testing.T, r *recordings.Recording) {
			f := replaying(t, serverPath, r)
			require.NoError(t, f.p.Delete(t.Context(), id))
			require.Empty(t, f.sent(), "an accepted delete needs no other request")
		},
		"locations": func(t *testing.T, r *recordings.Recording) {
			f := replaying(t, "/v1/locations", r)
			require.Equal(t, providers.FindingOK, f.findingOn("location hil", providers.Placement{Region: "us-west"}).Result)
			require.Contains(t, f.findingOn("placement", providers.Placement{Region: "mars"}).Message,
				"use ap-southeast, eu-central, us-east, us-west")
			require.Contains(t, f.findingOn("location ber1", providers.Placement{Zone: "ber1"}).Fix,
				"use ash, fsn1, hel1, hil, nbg1, sin.")
		},
		"server-types": func(t *testing.T, r *recordings.Recording) {
			f := replaying(t, "/v1/server_types", r)
			typeIn := func(machineType, location string) providers.Finding {
				return f.findingOn("machine type "+machineType, providers.Placement{MachineType: machineType, Zone: location})
			}
			// The recording is older than the field "available", so an offered type reads as perhaps sold out.
			require.Contains(t, typeIn("cx23", "fsn1").Message, "may be sold out")
			require.Contains(t, typeIn("cpx11", "ash").Message, "may be sold out")
			require.Equal(t, "is not, or no longer, offered in fsn1", typeIn("cpx11", "fsn1").Message, "it was withdrawn")
			require.Equal(t, "is not, or no longer, offered in ash", typeIn("cax11", "ash").Message, "it only has a price")
			require.Equal(t, "does not exist", typeIn("cx11", "fsn1").Message)
			f = newFixtureAt(t, hcloudfake.Options{}, &clock{frozen: created.AddDate(0, -2, 0)})
			f.answer("/v1/server_types", r.ServeHTTP)
			require.Equal(t, "will be withdrawn from fsn1 on 2025-12-31", typeIn("cpx11", "fsn1").Message)
		},
	})
}

// findingOn diagnoses a placement, and returns the finding on a subject.
func (f *fixture) findingOn(subject string, place providers.Placement) providers.Finding {
	f.t.Helper()
	findings := f.p.Diagnose(f.t.Context(), providers.Plan{Placement: place, Port: port, Instances: 1})
	for _, finding := range findings {
		if finding.Subject == subject {
			return finding
		}
	}
	require.FailNow(f.t, "no finding on "+subject, "%+v", findings)
	return providers.Finding{}
}
