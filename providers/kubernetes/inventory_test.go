package kubernetes_test

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/kubernetes"
	"github.com/egressfleet/egressfleet/providers/providerkit"
	"github.com/egressfleet/egressfleet/providers/shared/ceiling"
	"github.com/egressfleet/egressfleet/testsuite/harness/httpfault"
	"github.com/egressfleet/egressfleet/testsuite/harness/kubeapi"
)

func (f *fixture) createPods(t *testing.T, n int) {
	t.Helper()
	for i := range n {
		_, err := f.Create(t.Context(), request(fmt.Sprint("u", i)))
		require.NoError(t, err)
	}
}

func TestList_Paginates(t *testing.T) {
	t.Parallel()
	f := newFixture(t, func(cfg *kubernetes.Config) { cfg.MachineTypes = nil })
	f.createPods(t, 7)
	f.addForeignPods(t)
	f.server.LimitPageSize(3)
	before := len(f.server.Calls())
	found, err := f.ListByTag(t.Context())
	require.NoError(t, err)
	require.Len(t, found, 7)
	require.Len(t, f.server.Calls()[before:], 3)
	seen := map[string]bool{}
	for _, i := range found {
		seen[i.UID] = true
	}
	require.Len(t, seen, 7)
}

// expireContinueToken fails the next n requests for a continuation page.
func expireContinueToken(n int) kubeapi.Fault {
	expired := apierrors.NewResourceExpired("The provided continue parameter is too old")
	return kubeapi.Only("list", "pods", func(w http.ResponseWriter, r *http.Request, a kubeapi.Action) bool {
		if r.URL.Query().Get("continue") == "" || n == 0 {
			return false
		}
		n--
		return kubeapi.FailWith(expired)(w, r, a)
	})
}

func TestList_RestartsWhenTokenExpires(t *testing.T) {
	t.Parallel()
	f := newFixture(t, func(cfg *kubernetes.Config) { cfg.MachineTypes = nil })
	f.createPods(t, 5)
	f.server.LimitPageSize(3)
	restore := f.server.Break(expireContinueToken(2))
	found, err := f.ListByTag(t.Context())
	require.NoError(t, err)
	require.Len(t, found, 5, "want each Pod exactly once")
	restore()
	f.server.Break(expireContinueToken(100))
	found, err = f.ListByTag(t.Context())
	require.ErrorIs(t, err, providers.ErrTransient)
	require.Empty(t, found)
}

func TestList_CoversEveryNamespace(t *testing.T) {
	t.Parallel()
	f := newFixture(t, func(cfg *kubernetes.Config) { cfg.FormerNamespaces = []string{"egress-old"} })
	old := markedPod(request("old"))
	old.Namespace = "egress-old"
	f.server.Put(t, kubeapi.PodIn("egress-old", old.Name), old)
	other := request("far")
	other.Placement.MachineType = otherMachineType
	id, err := f.Create(t.Context(), other)
	require.NoError(t, err)
	require.Equal(t, otherNamespace+"/"+other.Name, id)
	f.createPods(t, 1)
	found, err := f.ListByTag(t.Context())
	require.NoError(t, err)
	require.Len(t, found, 3)
	inventory, err := f.Provider.(*kubernetes.Provider).Inventory(t.Context())
	require.NoError(t, err)
	require.Empty(t, inventory.Omitted)
	f.server.Break(kubeapi.OnlyIn("egress-old", kubeapi.DropConnection))
	inventory, err = f.Provider.(*kubernetes.Provider).Inventory(t.Context())
	require.NoError(t, err)
	require.Len(t, inventory.Instances, 2)
	require.Equal(t, []string{"egress-old"}, inventory.Omitted)
}

// A read with a resourceVersion may be served from a stale cache.
func TestReads_BypassWatchCache(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.server.Break(func(_ http.ResponseWriter, r *http.Request, a kubeapi.Action) bool {
		require.NotContains(t, r.URL.RawQuery, "resourceVersion", a.Verb)
		return false
	})
	id, err := f.Create(t.Context(), request("u"))
	require.NoError(t, err)
	_, err = f.Get(t.Context(), id)
	require.NoError(t, err)
	_, err = f.ListByTag(t.Context())
	require.NoError(t, err)
}

func TestList_UsesLabelSelector(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	var selectors []string
	f.server.Break(kubeapi.Only("list", "pods", func(_ http.ResponseWriter, r *http.Request, _ kubeapi.Action) bool {
		selectors = append(selectors, r.URL.Query().Get("labelSelector"))
		return false
	}))
	_, err := f.ListByTag(t.Context())
	require.NoError(t, err)
	want := "proxy-operator-installation=production,proxy-operator-managed=true"
	require.Equal(t, []string{want, want}, selectors)
}

func TestCeiling_CountsThePodOfARemovedNamespaceUntilItIsGone(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	req := request("moved")
	req.Placement.MachineType = otherMachineType
	id, err := f.Create(t.Context(), req)
	require.NoError(t, err)

	f.cfg.MachineTypes = nil
	limit := ceiling.Attach(f.open(t, installation), "edited", 1, ceiling.NewLedger("", "edited", false))
	limit.CountHeld(func(context.Context, string) ([]providers.Instance, error) {
		return []providers.Instance{{ID: id, UID: req.UID}}, nil
	})
	_, err = limit.Create(t.Context(), request("next"))
	require.ErrorAs(t, err, new(*ceiling.ReachedError))

	require.NoError(t, limit.Delete(t.Context(), id))
	require.Eventually(t, func() bool {
		_, _ = limit.Get(t.Context(), id)
		_, err := limit.Create(t.Context(), request("next"))
		return err == nil
	}, time.Minute, 10*time.Millisecond)
}

func TestList_FailsIfTheAnswerHasNoEnd(t *testing.T) {
	t.Parallel()
	const start = `{"kind": "PodList", "apiVersion": "v1", "metadata": {"resourceVersion": "1"`
	for want, handler := range map[string]http.HandlerFunc{
		"larger than the limit of 64 MiB": httpfault.Oversized("application/json", start, providerkit.MaxResponseBytes, "}}"),
		"repeats a page":                  httpfault.Oversized("application/json", start, 0, `, "continue": "same"}}`),
	} {
		t.Run(want, func(t *testing.T) {
			f := newFixture(t, func(cfg *kubernetes.Config) { cfg.MachineTypes = nil })
			f.server.Break(kubeapi.Only("list", "pods", func(w http.ResponseWriter, r *http.Request, _ kubeapi.Action) bool {
				handler(w, r)
				return true
			}))
			_, err := f.ListByTag(t.Context())
			require.ErrorContains(t, err, want)
			require.ErrorIs(t, err, providers.ErrTransient)
		})
	}
}
