package kubernetes_test

import (
	"errors"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/harness/kubeapi"
)

func TestCall_DenialIsTransientUntilServerIsReady(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	const denied = `{"kind":"Status","apiVersion":"v1","status":"Failure","reason":"Forbidden","code":403,` +
		`"message":"User \"worker\" cannot get resource \"pods\" in API group \"\""}`
	var starting atomic.Bool
	starting.Store(true)
	f.server.Break(func(w http.ResponseWriter, _ *http.Request, a kubeapi.Action) bool {
		if a.Resource == "readyz" && !starting.Load() {
			return false
		}
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusForbidden)
		_, _ = w.Write([]byte(denied))
		return true
	})
	_, err := f.Create(t.Context(), request("a"))
	require.ErrorIs(t, err, providers.ErrTransient)
	require.ErrorContains(t, err, "not ready")
	starting.Store(false)
	_, err = f.Create(t.Context(), request("a"))
	require.ErrorIs(t, err, providers.ErrPermanent)
	require.ErrorContains(t, err, "cannot get")
}

// The readiness check must use the new token.
func TestCall_DenialAfterRotationIsPermanent(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	next := f.server.SwapToken()
	f.server.OnUnauthorized(func() { f.server.WriteKubeconfig(t, f.kubeconfig, next) })
	denied := apierrors.NewForbidden(schema.GroupResource{Resource: "pods"}, "some",
		errors.New(`User "worker" cannot get resource "pods" in API group ""`))
	f.server.Break(kubeapi.Only("get", "pods", kubeapi.FailWith(denied)))
	_, err := f.Get(t.Context(), namespace+"/some")
	require.ErrorIs(t, err, providers.ErrPermanent)
}
