package kubernetes_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/kubernetes"
)

func TestRateLimit_SharedAcrossCallsAndCredentials(t *testing.T) {
	t.Parallel()
	f := newFixture(t, func(cfg *kubernetes.Config) { cfg.QPS, cfg.Burst = 0.001, 2 })
	get := func() error {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err := f.Get(ctx, namespace+"/none")
		return err
	}
	for range 2 {
		require.ErrorIs(t, get(), providers.ErrNotFound)
	}
	require.ErrorIs(t, get(), providers.ErrTransient)
	f.server.WriteKubeconfig(t, f.kubeconfig, f.server.SwapToken())
	err := get()
	require.ErrorIs(t, err, providers.ErrTransient, "rotating the token must not reset the limit")
	require.ErrorContains(t, err, "qps")
	require.ErrorIs(t, err, context.DeadlineExceeded)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, status := range f.Provider.(*kubernetes.Provider).Check(ctx) {
		require.Equal(t, providers.ReasonTimeout, status.Reason, status.Message)
	}
}
