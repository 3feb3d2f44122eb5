package worker_test

import (
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/supervision"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/output"
	"github.com/egressfleet/egressfleet/worker/internal/worker"
)

func TestStandby_IsPreparedOnlyWithItsList(t *testing.T) {
	t.Parallel()
	list := upstreamsFile(t)
	var downloads atomic.Int32
	vendor := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if downloads.Add(1) == 1 {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		http.ServeFile(w, r, list)
	}))
	t.Cleanup(vendor.Close)
	cfg := gatewayConfig(t)
	cfg.Installation, cfg.Gateway.UpstreamsURL = "", config.Secret(vendor.URL)
	cfg.Gateway.UpstreamsRefresh = time.Second

	ownEnd, workerEnd := net.Pipe()
	require.NoError(t, ownEnd.SetDeadline(time.Now().Add(fleettest.Timeout)))
	link := supervision.NewLink(ownEnd)
	out, done := new(output.Log), make(chan error, 1)
	options := worker.Options{Log: out, Environment: emptyEnv(), Supervisor: &supervision.Supervisor{
		Link: supervision.NewLink(workerEnd), Start: supervision.Start{Standby: true, AwaitList: true},
	}}
	go func() { done <- worker.Run(t.Context(), cfg, options) }()
	t.Cleanup(func() {
		link.Close()
		assert.NoError(t, <-done, out)
	})

	for unheard := map[supervision.Kind]bool{supervision.Prepared: true, supervision.Listed: true}; len(unheard) > 0; {
		m, ok := link.Receive()
		require.True(t, ok, "no message of the kinds %v", unheard)
		if unheard[m.Kind] {
			require.Greater(t, downloads.Load(), int32(1), "%s has come before the list", m.Kind)
		}
		delete(unheard, m.Kind)
	}
}
