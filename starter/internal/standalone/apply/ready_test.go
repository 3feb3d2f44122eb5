package apply

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/supervision"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
)

func poolIn(phase v1.PoolPhase, ready int, conditions ...v1.Condition) manifest.Entry {
	status := v1.PoolStatus{Phase: phase, DesiredReplicas: 2, ReadyReplicas: ready, Conditions: conditions}
	return manifest.Entry{Pool: &v1.Pool{Metadata: v1.Metadata{Namespace: "n", Name: "shop"}, Status: status}}
}

func proxyIn(phase v1.Phase, reason string, nextAttempt time.Time) manifest.Entry {
	status := v1.ProxyStatus{Phase: phase, NextAttemptAt: nextAttempt}
	if reason != "" {
		status.Conditions = []v1.Condition{
			{Type: v1.ConditionProvisioned, Status: v1.ConditionFalse, Reason: reason, Message: "no\nroom"},
		}
	}
	return manifest.Entry{Proxy: &v1.Proxy{Metadata: v1.Metadata{Namespace: "n", Name: "one"}, Status: status}}
}

func TestReadiness_WaitsForTemporalAndThenForTheGateway(t *testing.T) {
	t.Parallel()
	var due time.Time
	later := time.Now().Add(time.Hour)
	settled := []v1.Condition{
		{Type: v1.ConditionAvailable, Status: v1.ConditionTrue}, {Type: v1.ConditionProgressing, Reason: v1.ReasonComplete},
	}
	ready := poolIn(v1.PoolReady, 2, settled...)
	starting := poolIn(v1.PoolProgressing, 0)
	stalled := poolIn(v1.PoolStalled, 0, v1.Condition{Type: v1.ConditionStalled, Reason: "Quota", Message: "no room"})
	running := proxyIn(v1.PhaseRunning, "", due)
	held := proxyIn(v1.PhaseRunning, "", due)
	held.Proxy.Status.Held = true
	ofPool := supervision.Exits{Namespace: "n", Pool: "shop", Count: 2}
	ofProxy := supervision.Exits{Namespace: "n", Proxy: "one", Count: 1}
	type states = []manifest.Entry
	type questions = []supervision.Exits

	for name, c := range map[string]struct {
		states           states // of one object; the last one stays
		silences         int    // the gateway's first answers
		isDemo           bool
		asked            questions
		printed, failure string
	}{
		"a new Pool": {
			states: states{starting, starting, ready}, asked: questions{ofPool},
			printed: "^pool n/shop: Progressing, 0 of 2 ready\npool n/shop: Ready, 2 of 2 ready\n$",
		},
		"the status from before a reboot": {
			states: states{ready}, silences: 2, asked: questions{ofPool, ofPool, ofPool},
			printed: "^pool n/shop: silence\npool n/shop: Ready",
		},
		"a sleeping Pool": {
			states: states{poolIn(v1.PoolIdle, 0, settled...)}, asked: questions{{Namespace: "n", Pool: "shop"}, {}},
		},
		"a deleted Pool":   {states: states{starting, {}}, asked: questions{{}}, printed: "shop: deleted"},
		"a stalled Pool":   {states: states{stalled}, failure: "Stalled"},
		"a stalled sample": {states: states{stalled}, isDemo: true, printed: `\(Quota: no room\)`},
		"only a list":      {silences: 1, asked: questions{{}, {}}, printed: "^silence\n$"},
		"a new proxy":      {states: states{proxyIn(v1.PhasePending, "", due), running}, asked: questions{ofProxy}},
		"a held proxy":     {states: states{held}, asked: questions{{}}},
		"a failing proxy needs another exit": {
			states: states{proxyIn(v1.PhaseBlocked, v1.ReasonPermanentError, due)}, asked: questions{{Count: 1}},
		},
		"a blocked sample": {
			states: states{proxyIn(v1.PhaseBlocked, v1.ReasonCreateFailed, later)}, isDemo: true,
			failure: "no room; fix the cause and start again",
		},
		"a sample without quota": {
			states: states{proxyIn(v1.PhasePending, v1.ReasonQuotaExceeded, later)}, isDemo: true, failure: "start again",
		},
		"a sample that is retried": {
			states: states{
				proxyIn(v1.PhaseBlocked, v1.ReasonPermanentError, due),
				proxyIn(v1.PhaseProvisioning, v1.ReasonTransientError, later),
				running,
			},
			isDemo: true, asked: questions{ofProxy}, printed: `\(TransientError\): no room\n`,
		},
	} {
		test := func(t *testing.T) {
			var out strings.Builder
			var asked questions
			reads := 0
			r := Readiness{
				Read: func(context.Context, manifest.Entry) (manifest.Entry, error) {
					reads++
					return c.states[min(reads, len(c.states))-1], nil
				},
				CheckExits: func(_ context.Context, exits supervision.Exits) error {
					asked = append(asked, exits)
					if len(asked) <= c.silences {
						return errors.New("silence")
					}
					return nil
				},
				Logf:   func(format string, args ...any) { fmt.Fprintf(&out, format+"\n", args...) },
				IsDemo: c.isDemo,
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			err := r.Await(ctx, c.states[:min(1, len(c.states))])
			if c.failure == "" {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, c.failure)
			}
			require.Equal(t, c.asked, asked)
			require.Regexp(t, c.printed, out.String())
		}
		t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
	}
}
