package gcp_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/gcp"
	"github.com/egressfleet/egressfleet/providers/providerkit"
	"github.com/egressfleet/egressfleet/testsuite/harness/httpfault"
)

// A listing asks for some fields only, while Get reads them all.
func TestList_AgreesWithGet(t *testing.T) {
	t.Parallel()
	for _, addressing := range []string{"external", "internal"} {
		f := newFixture(t, func(cfg *gcp.Config) { cfg.Spot, cfg.Addressing = true, addressing })
		id := f.create(request())
		requireAgreement := func() {
			listed, err := f.ListByTag(t.Context())
			require.NoError(t, err)
			require.Equal(t, []providers.Instance{f.get(id)}, listed, addressing)
		}
		f.waitRunning(id)
		requireAgreement()

		stopped := f.machine(id).Message()
		stopped.StatusMessage = new("the host failed")
		f.machine(id).Vanish()
		f.cloud.Plant(placeOf(id), stopped)
		f.machine(id).State("TERMINATED")
		requireAgreement()
	}
}

func TestInventory_TellsLeftoverDiskFromAttachedOne(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.waitRunning(f.create(request()))
	orphan := request()
	f.addOrphanDisk(orphan)
	gcp.SetClock(f.Provider, func() time.Time { return time.Now().Add(24 * time.Hour) })

	inventory, err := f.Provider.(providers.Inventorier).Inventory(t.Context())
	require.NoError(t, err)
	require.Len(t, inventory.Leftovers, 1)
	require.Equal(t, "zones/"+zoneA+"/instances/"+orphan.Name, inventory.Leftovers[0].ID)
}

func TestInventory_OmitsUnreachableZoneOfPageWithoutItems(t *testing.T) {
	t.Parallel()
	const (
		reached     = `"items": {"zones/` + zoneA + `": {"warning": {"code": "NO_RESULTS_ON_PAGE"}}}`
		unreachable = `"unreachables": ["zones/` + zoneB + `"]`
	)
	for name, pages := range map[string][2]string{"first": {unreachable, reached}, "last": {reached, unreachable}} {
		for _, resource := range []string{"instances", "disks"} {
			t.Run(name+" page of "+resource, func(t *testing.T) {
				t.Parallel()
				f := newFixture(t)
				f.gateway.override(func(w http.ResponseWriter, r *http.Request) {
					switch {
					case !strings.HasSuffix(r.URL.Path, "/aggregated/"+resource):
						f.cloud.ServeHTTP(w, r)
					case r.URL.Query().Get("pageToken") == "":
						_, _ = io.WriteString(w, `{"nextPageToken": "2", `+pages[0]+`}`)
					default:
						_, _ = io.WriteString(w, `{`+pages[1]+`}`)
					}
				})

				inventory, err := f.Provider.(providers.Inventorier).Inventory(t.Context())
				require.NoError(t, err)
				require.Equal(t, []string{"zones/" + zoneB}, inventory.Omitted)
			})
		}
	}
}

func TestInventory_FailsIfPartialListNamesNoZone(t *testing.T) {
	t.Parallel()
	for _, resource := range []string{"instances", "disks"} {
		f := newFixture(t)
		f.gateway.override(func(w http.ResponseWriter, r *http.Request) {
			if !strings.HasSuffix(r.URL.Path, "/aggregated/"+resource) {
				f.cloud.ServeHTTP(w, r)
				return
			}
			page := `"items": {"zones/` + zoneA + `": {"warning": {"code": "NO_RESULTS_ON_PAGE"}}}`
			if slices.Contains(strings.Split(r.URL.Query().Get("fields"), ","), "warning/code") {
				page += `, "warning": {"code": "PARTIAL_SUCCESS"}`
			}
			_, _ = io.WriteString(w, "{"+page+"}")
		})

		_, err := f.Provider.(providers.Inventorier).Inventory(t.Context())
		require.ErrorIs(t, err, providers.ErrTransient, resource)
		require.ErrorContains(t, err, "PARTIAL_SUCCESS", resource)
	}
}

func TestCheck_AcceptsPartialListThatStopsAtItsLimit(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.waitRunning(f.create(request()))
	f.gateway.override(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasSuffix(r.URL.Path, "/aggregated/instances") {
			f.cloud.ServeHTTP(w, r)
			return
		}
		page := httptest.NewRecorder()
		f.cloud.ServeHTTP(page, r)
		_, _ = io.WriteString(w, strings.Replace(page.Body.String(), "{", `{"warning": {"code": "PARTIAL_SUCCESS"},`, 1))
	})

	projectStatus := f.check(t.Context())[0]
	require.True(t, projectStatus.Ready, "%+v", projectStatus)
}

func TestDelete_KeepsTheFirewallRuleAfterAnUnexplainedPartialList(t *testing.T) {
	f := newFixture(t, managedFirewall)
	first := f.create(request())
	second := f.create(request())
	f.waitRunning(first)
	f.waitRunning(second)
	f.gateway.override(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasSuffix(r.URL.Path, "/aggregated/instances") {
			f.cloud.ServeHTTP(w, r)
			return
		}
		_, _ = io.WriteString(w, `{"items": {"zones/`+zoneB+`": {"warning": {"code": "NO_RESULTS_ON_PAGE"}}},
			"warning": {"code": "PARTIAL_SUCCESS"}}`)
	})

	require.NoError(t, f.Delete(t.Context(), first))
	f.waitGone(first)
	require.Len(t, f.cloud.Firewalls(), 2, "the second instance still needs the rules")
}

func TestList_FailsIfTheAnswerHasNoEnd(t *testing.T) {
	t.Parallel()
	var tokens atomic.Int64
	for want, handler := range map[string]http.HandlerFunc{
		"larger than the limit of 64 MiB": httpfault.Oversized("application/json", "{", providerkit.MaxResponseBytes, "}"),
		"repeats a page": func(w http.ResponseWriter, _ *http.Request) {
			_, _ = fmt.Fprint(w, `{"nextPageToken": "same"}`)
		},
		"more than 2000 pages": func(w http.ResponseWriter, _ *http.Request) {
			_, _ = fmt.Fprintf(w, `{"nextPageToken": "%d"}`, tokens.Add(1))
		},
	} {
		for _, collection := range []string{"disks", "instances"} {
			t.Run(want+"/"+collection, func(t *testing.T) {
				if testing.Short() && want != "repeats a page" {
					t.Skip("it reads up to the limit")
				}
				f := newFixture(t)
				f.create(request())
				f.gateway.override(func(w http.ResponseWriter, r *http.Request) {
					if strings.HasSuffix(r.URL.Path, "/aggregated/"+collection) {
						handler(w, r)
						return
					}
					f.cloud.ServeHTTP(w, r)
				})
				found, err := f.ListByTag(t.Context())
				require.ErrorContains(t, err, want)
				require.ErrorIs(t, err, providers.ErrTransient)
				require.Empty(t, found)
			})
		}
	}
}
