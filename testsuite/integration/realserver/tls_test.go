package realserver

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/activitytest"
	"github.com/egressfleet/egressfleet/testsuite/harness/certificates"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

func TestTLS_UpgradesOlderRunAndKeepsAKeyOutOfHistory(t *testing.T) {
	fx, c := newFixture(t, fastTiming()), certificates.New(t, time.Hour)
	fx.getenv = func(string) string { return string(c.KeyPEM) + string(c.PEM) }
	fx.interceptors = firstRunOn(proxy.WorkflowType, 8)
	fx.startRunning()
	first := fx.runID()
	edited := spec
	edited.TLS = &v1.SecretRef{Name: "proxy", Key: "certificate"}
	fx.apply("edit", edited)
	fx.awaitReplacements(1)
	require.NotEqual(t, first, fx.runID())
	require.Contains(t, fx.backend.Instances()[0].SpecMark, c.SHA256)
	fx.deleteAndVerify()
	require.Contains(t, fx.history("").String(), c.SHA256)
	require.NotContains(t, fx.history(first).String()+fx.history("").String(), "BEGIN")
}

func TestPool_MovesToTLSAndReplacesItsCertificate(t *testing.T) {
	p, ref := newPoolFixture(t, 1), v1.SecretRef{Name: "proxy", Key: "certificate"}
	p.secrets = t.TempDir()
	p.start()
	p.applyPool()
	p.awaitComplete()

	activitytest.WriteSecret(t, p.secrets, ref, certificates.New(t, -time.Hour).PEM)
	p.spec.Template.Spec.TLS = &ref
	p.applyPool()
	p.awaitPool(func(got v1.Pool) bool { return got.Status.Phase == v1.PoolStalled && got.Status.ReadyReplicas == 1 })
	require.Equal(t, 1, p.creates(), "an expired certificate costs no member")

	for i, days := range []time.Duration{29, 31} {
		c := certificates.New(t, days*24*time.Hour)
		activitytest.WriteSecret(t, p.secrets, ref, c.PEM)
		require.Eventually(t, func() bool { return p.creates() > i+1 }, waitFor, tick)
		got := p.awaitPool(func(got v1.Pool) bool {
			return got.Settled() && len(p.backend.Instances()) == 1 && got.Status.DeletingReplicas == 0
		})
		require.Equal(t, c.SHA256, p.members()[0].Status.Certificate.SHA256)
		_, warned := got.Status.Condition(v1.ConditionCertificateExpiring)
		require.Equal(t, days < 30, warned)
	}
	require.Equal(t, 3, p.creates())
	p.deletePool()
}
