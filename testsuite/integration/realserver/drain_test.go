package realserver

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/client"
	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

func specWithDrain(timeout v1.Duration) v1.ProxySpec {
	s := spec
	s.DrainTimeout = timeout
	return s
}

func (fx *fixture) awaitReplacements(n int) {
	fx.t.Helper()
	require.Eventually(fx.t, func() bool {
		p := fx.get()
		return p.Status.Replacements == n && p.Settled()
	}, waitFor, tick)
}

func TestDrain_DeleteWaitsForTimeout(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startWorker()
	fx.apply("apply", specWithDrain("2s"))
	fx.awaitRunning()
	p := fx.action("delete", proxy.UpdateDelete).Proxy
	require.True(t, p.Status.Draining())
	fx.awaitDeleted()
	for _, ev := range fx.history("").Events {
		if ev.GetActivityTaskScheduledEventAttributes().GetActivityType().GetName() == "DeleteInstance" {
			require.False(t, ev.EventTime.AsTime().Before(p.Status.DrainUntil))
			return
		}
	}
	require.Fail(t, "DeleteInstance was not scheduled")
}

func TestDrain_ReplaceWaitsForTimeout(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startWorker()
	fx.apply("apply", specWithDrain("2s"))
	fx.awaitRunning()
	p := fx.action("replace", proxy.UpdateReplace).Proxy
	require.True(t, p.Status.Draining())
	fx.awaitReplacements(1)
	require.False(t, fx.get().Status.Since.Before(p.Status.DrainUntil))
	fx.cli("cancel")
	fx.awaitDeleted()
}

func TestDrain_SurvivesRestartUntilForced(t *testing.T) {
	fx := newFixture(t, fastTiming())
	stop := fx.startWorker()
	fx.apply("apply", specWithDrain("1h"))
	fx.awaitRunning()
	end := fx.action("replace", proxy.UpdateReplace).Proxy.Status.DrainUntil
	fx.awaitPolls(2)
	stop()
	fx.startWorker()
	first := fx.runID()
	fx.signal(proxy.SignalHint, proxy.Hint{Renew: true})
	require.Eventually(t, func() bool { return fx.runID() != first }, waitFor, tick)
	p, err := fx.Delete(t.Context(), "default", fx.name, "test", fleet.Request{})
	require.NoError(t, err)
	require.Equal(t, end, p.Status.DrainUntil)
	fx.awaitPolls(2)
	require.Zero(t, fx.backend.Calls(providers.OpDelete))
	fx.cli("signal", "--name", proxy.SignalDelete, "--input", `{"force": true}`)
	fx.awaitDeleted()
}

func TestDrain_ForcedThroughAPI(t *testing.T) {
	fx := newClientFixture(t)
	ctx, wait, key := t.Context(), new("60s"), new("same")
	input := client.ProxyInput{Spec: v1.ProxySpec{Provider: fx.fixture.name, Port: 3128, DrainTimeout: "1h"}}
	applied, err := fx.ApplyProxyWithResponse(ctx, "default", fx.name, &client.ApplyProxyParams{Wait: wait}, input)
	expectStatus(fx, http.StatusCreated, "ApplyProxy", applied, err)
	replace := func(params client.ReplaceProxyParams) v1.ProxyStatus {
		resp, err := fx.ReplaceProxyWithResponse(ctx, "default", fx.name, &params, v1.Why{})
		return expectStatus(fx, http.StatusAccepted, "ReplaceProxy", resp, err).JSON202.Status
	}
	require.True(t, replace(client.ReplaceProxyParams{IdempotencyKey: key}).Draining())
	require.Equal(t, 1, replace(client.ReplaceProxyParams{IdempotencyKey: key, Force: new(true), Wait: wait}).Replacements)

	resp, err := fx.DeleteProxyWithResponse(ctx, "default", fx.name, nil)
	require.True(t, expectStatus(fx, http.StatusAccepted, "DeleteProxy", resp, err).JSON202.Status.Draining())
	resp, err = fx.DeleteProxyWithResponse(ctx, "default", fx.name,
		&client.DeleteProxyParams{Force: new(true), Wait: wait})
	expectStatus(fx, http.StatusNoContent, "DeleteProxy", resp, err)
}

func TestAuthRef_UpgradesOlderRunAndStaysOutOfHistory(t *testing.T) {
	const password = "plum-of-the-proxy"
	fx := newFixture(t, fastTiming())
	fx.getenv = func(string) string { return "ann:" + password }
	fx.interceptors = firstRunOn(proxy.WorkflowType, 8)
	fx.startRunning()
	first := fx.runID()
	require.Equal(t, 8, versionOf(t, fx.history(first)))
	edited := specWithDrain("1s")
	edited.AuthRef = &v1.SecretRef{Name: "login", Key: "k"}
	fx.apply("edit", edited)
	fx.awaitReplacements(1)
	require.NotEqual(t, first, fx.runID())
	require.Equal(t, password, fx.backend.Requests()[1].Login.Password)
	fx.deleteAndVerify()
	require.Contains(t, fx.history("").String(), v1.ReasonDraining)
	require.NotContains(t, fx.history(first).String()+fx.history("").String(), password)
}

func TestDrain_IsCalledOffWithItsEdit(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startWorker()
	fx.apply("apply", specWithDrain("1h"))
	fx.awaitRunning()
	edited := specWithDrain("1h")
	edited.Port++
	fx.apply("edit", edited)
	fx.awaitState(v1.PhaseReplacing, v1.ReasonDraining)

	fx.apply("revert", specWithDrain("1h"))
	fx.awaitState(v1.PhaseRunning, v1.ReasonCreated)
	require.Zero(t, fx.backend.Calls(providers.OpDelete))
	fx.update(proxy.UpdateDelete, proxy.DeleteInput{Force: true})
	fx.awaitDeleted()
}

func TestDrain_EndsWhenTheInstanceIsLost(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startWorker()
	fx.apply("apply", specWithDrain("1h"))
	fx.awaitRunning()
	fx.requestDelete()
	fx.awaitPolls(2)
	fx.backend.Lose(fx.awaitInstance(1))
	fx.awaitDeleted()
}
