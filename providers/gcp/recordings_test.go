package gcp_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/gcp"
	"github.com/egressfleet/egressfleet/testsuite/harness/recordings"
)

func TestRecordings(t *testing.T) {
	t.Parallel()
	recordings.Run(t, "gcp", map[string]recordings.Row{
		"instance-PROVISIONING": readsAs("2018-11-08T09:53:13.463Z", providers.Instance{
			State: providers.StateProvisioning, Reason: "the instance is PROVISIONING", MachineType: "n1-standard-1",
		}),
		"instance-RUNNING": readsAs("2021-03-12T02:43:09.644Z", providers.Instance{
			State: providers.StateProvisioning, Reason: "the instance is RUNNING and has no address yet",
			MachineType: "e2-micro",
		}),
		"instance-RUNNING-with-address": readsAs("2018-05-19T12:15:46.024Z", providers.Instance{
			State: providers.StateRunning, IP: "203.0.113.7", EgressIP: "203.0.113.7", MachineType: "n1-standard-1",
		}),
		"instance-STOPPING-with-address": readsAs("2018-08-03T12:05:46.403Z", providers.Instance{
			State: providers.StateStopped, Reason: "the instance is STOPPING", MachineType: "n1-standard-1",
		}),
		"instance-SUSPENDED": readsAs("2023-08-26T13:20:01.777Z", providers.Instance{
			State: providers.StateStopped, Reason: "the instance is SUSPENDED", MachineType: "e2-medium",
		}),
		"instance-TERMINATED": readsAs("2020-05-29T08:07:14.742Z", providers.Instance{
			State: providers.StateTerminated, Reason: "the instance is TERMINATED", MachineType: "n1-standard-1",
		}),
		"aggregated-instances": func(t *testing.T, r *recordings.Recording) {
			f := serving(t, routes{"/aggregated/instances": r, "/aggregated/disks": text(`{}`)})
			all := gcp.ListUnfiltered(t, f.Provider)
			require.Len(t, all, 1)
			require.Equal(t, "zones/us-east4-c/instances/name-123", all[0].ID)
			require.Equal(t, providers.StateTerminated, all[0].State)
			inventory, err := f.Provider.(providers.Inventorier).Inventory(t.Context())
			require.NoError(t, err)
			require.Empty(t, inventory.Instances, "the instance has no marks")
			require.Empty(t, inventory.Omitted)
		},
		"firewall-404": func(t *testing.T, r *recordings.Recording) {
			f := serving(t, routes{"/firewalls/test": r, "/instances/test": r})
			require.Equal(t, providers.ErrNotFound, gcp.ClassOfRuleLookup(t, f.Provider, "test"))
			_, err := f.Get(t.Context(), "zones/"+zoneA+"/instances/test")
			require.ErrorIs(t, err, providers.ErrPermanent, "it does not prove that an instance is gone")
		},
		"operation-insert-DONE": func(t *testing.T, r *recordings.Recording) {
			const id = "zones/europe-west4-b/instances/gce1"
			f := serving(t, routes{"/operations": listing(r)})
			ended := time.Date(2025, 2, 5, 9, 23, 43, 0, time.UTC)
			gcp.SetClock(f.Provider, func() time.Time { return ended.Add(time.Minute) })
			_, err := f.Get(t.Context(), id)
			require.ErrorIs(t, err, providers.ErrTransient)
			require.ErrorContains(t, err, "not visible yet: its insert is DONE, 100 %")
			gcp.SetClock(f.Provider, func() time.Time { return ended.Add(time.Hour) })
			_, err = f.Get(t.Context(), id)
			require.ErrorIs(t, err, providers.ErrNotFound)
		},
		"operation-delete-PENDING": func(t *testing.T, r *recordings.Recording) {
			const id = "zones/us-central1-c/instances/instance-1"
			f := serving(t, routes{"/operations": listing(r), id: text(`{"status": "STOPPING"}`)})
			require.True(t, f.get(id).Deleting)
		},
		"operation-delete-DONE": func(t *testing.T, r *recordings.Recording) {
			const id = "zones/us-central1-a/instances/gl7-ilb-mig-a-27j7"
			const insert = `{"operationType": "insert", "status": "RUNNING", "targetLink": "/` + id + `",
				"insertTime": "2025-02-05T01:16:00.000-08:00"}`
			_, err := serving(t, routes{"/operations": listing(r, insert)}).Get(t.Context(), id)
			require.ErrorIs(t, err, providers.ErrNotFound, "the delete ends the wait for an earlier insert")
		},
		"operation-compute.instances.preempted-DONE": func(t *testing.T, r *recordings.Recording) {
			const id = "zones/us-central1-c/instances/spot-vm-termination"
			found := serving(t, routes{"/operations": listing(r), id: text(`{"status": "TERMINATED"}`)}).get(id)
			require.Equal(t, providers.StateTerminated, found.State)
			require.Contains(t, found.Reason, "preempted by Google")
		},
		"region-with-four-e2-small": func(t *testing.T, r *recordings.Recording) {
			f := newFixture(t)
			f.gateway.override(routes{"/regions/europe-west1": r}.or(f.cloud))
			quota := func(machineType string, instances int) providers.Finding {
				place := providers.Placement{Region: "europe-west1", MachineType: machineType}
				plan := providers.Plan{Placement: place, Port: 3128, Instances: instances}
				findings := f.Provider.(providers.Diagnoser).Diagnose(t.Context(), plan)
				return findings[len(findings)-1]
			}
			require.Equal(t, providers.FindingOK, quota("e2-small", 571).Result)
			require.Contains(t, quota("e2-small", 572).Message, "room for 571: IN_USE_ADDRESSES in europe-west1 is 575")
			require.Contains(t, quota("e2-standard-2", 299).Message,
				"room for 298: CPUS in europe-west1 is 600, of which others use 4")
			require.Contains(t, quota("n2-standard-2", 151).Message, "room for 150: N2_CPUS in europe-west1 is 300")
		},
	})
}

// readsAs returns the row of a recorded instance that has no operations.
func readsAs(created string, want providers.Instance) recordings.Row {
	return func(t *testing.T, r *recordings.Recording) {
		want.ID = "zones/" + zoneA + "/instances/recorded"
		require.NoError(t, want.CreatedAt.UnmarshalText([]byte(created)))
		require.Equal(t, want, serving(t, routes{want.ID: r, "/operations": text(`{}`)}).get(want.ID))
	}
}

// routes maps the end of a path to its answer.
type routes map[string]http.Handler

func (all routes) or(otherwise http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		for suffix, handler := range all {
			if strings.HasSuffix(r.URL.Path, suffix) {
				handler.ServeHTTP(w, r)
				return
			}
		}
		otherwise.ServeHTTP(w, r)
	}
}

// serving returns a fixture in whose project nothing else exists. The fake lacks some of the recorded zones.
func serving(t *testing.T, all routes) *fixture {
	t.Helper()
	f := newFixture(t)
	f.gateway.override(all.or(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusNotFound)
		_, _ = fmt.Fprintf(w, `{"error": {"code": 404, "message": "The resource '%s' was not found"}}`, r.URL.Path)
	})))
	return f
}

func text(body string) http.Handler { return &recordings.Recording{Body: json.RawMessage(body)} }

// listing turns a recorded item into a list, in which others follow it.
func listing(r *recordings.Recording, others ...string) http.Handler {
	items := append([]string{string(r.Body)}, others...)
	r.Body = json.RawMessage(`{"items": [` + strings.Join(items, ",") + `]}`)
	return r
}
