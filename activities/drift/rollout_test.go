package drift_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/drift"
	"github.com/egressfleet/egressfleet/activities/instance"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/policy/disruption"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/testsuite/harness/activitytest"
	"github.com/egressfleet/egressfleet/testsuite/harness/certificates"
)

// rollout is a fleet of 30 proxies that share a secret, so its budget is 3. A proxy is
// replaced as soon as it is hinted, and stays down if the content is "bad".
type rollout struct {
	drift.Fleet
	t       *testing.T
	backend *fake.Faults
	acts    *drift.Activities
	proxies []drift.Expected
	content string
	hints   int
	login   string // digest
}

func newRollout(t *testing.T) *rollout {
	t.Helper()
	r := &rollout{t: t, proxies: make([]drift.Expected, 30)}
	r.backend = activitytest.Backend(len(r.proxies))
	r.acts = &drift.Activities{Instances: activitytest.Instances(r.backend, func() {}), Fleet: r}
	r.acts.Instances.SecretsDir = t.TempDir()
	r.setSecret("shared", "old")
	for i := range r.proxies {
		name := fmt.Sprintf("p%d", i)
		r.proxies[i] = drift.Expected{
			Name: name, ID: fake.ID(name), UID: fmt.Sprintf("uid-%d", i), SecretRef: &v1.SecretRef{Name: "shared", Key: "k"},
		}
		r.replace(&r.proxies[i])
	}
	return r
}

func (r *rollout) setSecret(secret, content string) {
	activitytest.WriteSecret(r.t, r.acts.Instances.SecretsDir, v1.SecretRef{Name: secret, Key: "k"}, []byte(content))
	r.content = content
}

func (r *rollout) replace(e *drift.Expected) {
	used := v1.Digest([]byte(r.content))
	e.MatchesDigest = func(digest string) bool { return digest == used }
	e.LoginDigest = r.login
	e.NotRunning, e.Member.State = false, disruption.Ready
	if r.content == "bad" {
		e.NotRunning, e.Member.State = true, disruption.Down
	}
}

func (r *rollout) Expected(context.Context, string) ([]drift.Expected, error) {
	return slices.Clone(r.proxies), nil
}

func (r *rollout) Hint(_ context.Context, e drift.Expected, h drift.Hint) error {
	r.hints++
	if h.Secret {
		r.replace(&r.proxies[slices.IndexFunc(r.proxies, func(p drift.Expected) bool { return p.ID == e.ID })])
	}
	return nil
}

func (r *rollout) sweep(hinted, deferred int) drift.DriftReport {
	r.t.Helper()
	r.hints = 0
	report, err := activitytest.Run[drift.DriftReport](r.t, r.acts.SweepDrift, drift.Input{Provider: "fake"})
	require.NoError(r.t, err)
	require.Equal(r.t, []int{hinted, hinted, deferred}, []int{r.hints, report.Hinted, report.Deferred})
	require.Equal(r.t, hinted+deferred, len(report.Hints)+report.Unlisted)
	return report
}

func TestDrift_RollsSharedSecretInBatches(t *testing.T) {
	t.Parallel()
	r := newRollout(t)
	r.setSecret("shared", "new")
	for left := 27; left >= 0; left -= 3 {
		r.sweep(3, left)
	}
	r.sweep(0, 0)
}

func TestDrift_PausesBadSecretUntilItIsFixed(t *testing.T) {
	t.Parallel()
	r := newRollout(t)
	r.setSecret("shared", "bad")
	r.sweep(3, 27)
	paused := r.sweep(0, 27)
	require.Equal(t, 27, paused.Running)
	require.Contains(t, paused.Hints[0].Deferred, "3 updated proxies are not ready")
	r.setSecret("shared", "old")
	r.sweep(3, 0)
	require.Equal(t, 30, r.sweep(0, 0).Running)
}

func TestDrift_UnusableSecretTakesNoSlot(t *testing.T) {
	t.Parallel()
	r := newRollout(t)
	r.proxies[0].SecretRef.Name, r.proxies[1].SecretRef.Name = "other", "missing"
	r.setSecret("shared", "\n")
	r.setSecret("other", "new")
	report := r.sweep(1, 28)
	require.Equal(t, "/p0", report.Hints[0].Proxy)
	require.Contains(t, report.Hints[1].Deferred, "empty")
}

func TestDrift_DoesNotBudgetLostInstances(t *testing.T) {
	t.Parallel()
	r := newRollout(t)
	for _, e := range r.proxies[:10] {
		r.backend.Lose(e.ID)
	}
	r.setSecret("shared", "new")
	r.sweep(13, 17)
}

func TestDrift_PausesWhenUpdatedInstancesDie(t *testing.T) {
	t.Parallel()
	r := newRollout(t)
	r.setSecret("shared", "new")
	for _, h := range r.sweep(3, 27).Hints[:3] {
		r.backend.Lose(h.ID)
	}
	r.sweep(3, 27)
}

func TestDrift_PlanSendsNoHint(t *testing.T) {
	t.Parallel()
	r := newRollout(t)
	r.backend.Lose(r.proxies[0].ID)
	r.setSecret("shared", "new")
	report, err := activitytest.Run[drift.DriftReport](r.t, r.acts.SweepDrift, drift.Input{Provider: "fake", Plan: true})
	require.NoError(t, err)
	require.Equal(t, 4, report.Hinted)
	require.Zero(t, r.hints)
}

var authRef = v1.SecretRef{Name: "login", Key: "k"}

// newLoginRollout gives every proxy a shared login as well.
func newLoginRollout(t *testing.T) *rollout {
	t.Helper()
	r := newRollout(t)
	r.setLogin("user:old")
	for i := range r.proxies {
		r.proxies[i].AuthRef, r.proxies[i].LoginDigest = &authRef, r.login
	}
	r.sweep(0, 0)
	return r
}

func (r *rollout) setLogin(content string) {
	instances := r.acts.Instances
	activitytest.WriteSecret(r.t, instances.SecretsDir, authRef, []byte(content))
	_, r.login, _ = instance.Secrets(instances).InstanceLogin(instances.Installation, authRef)
}

func TestDrift_RollsLoginInBatches(t *testing.T) {
	t.Parallel()
	for _, userData := range []string{"old", "new"} {
		r := newLoginRollout(t)
		r.setLogin("user:new")
		r.setSecret("shared", userData)
		for left := 27; left >= 0; left -= 3 {
			r.sweep(3, left)
		}
		r.sweep(0, 0)
	}
}

func TestDrift_PausesBadLoginAcrossCloudInitSecrets(t *testing.T) {
	t.Parallel()
	r := newLoginRollout(t)
	for _, e := range r.proxies {
		e.SecretRef.Name = e.Name
		r.setSecret(e.Name, "bad")
	}
	r.setLogin("user:new")
	r.sweep(3, 27)
	r.sweep(0, 27)
}

func TestDrift_MalformedLoginReplacesNothing(t *testing.T) {
	t.Parallel()
	r := newLoginRollout(t)
	r.setLogin("#user:new")
	r.sweep(0, 0)
	r.setLogin("user")
	r.sweep(0, 0)
	r.setSecret("shared", "new")
	require.Contains(t, r.sweep(0, 30).Hints[0].Deferred, "secret login/k is unreadable or malformed")
}

func TestDrift_RollsOutOnlyAValidCertificate(t *testing.T) {
	t.Parallel()
	r, old, ref := newRollout(t), certificates.New(t, time.Hour), v1.SecretRef{Name: "tls", Key: "k"}
	write := func(c certificates.Certificate) { activitytest.WriteSecret(t, r.acts.Instances.SecretsDir, ref, c.PEM) }
	for i := range r.proxies {
		r.proxies[i].TLS, r.proxies[i].Certificate = &ref, old.SHA256
	}
	write(old)
	r.sweep(0, 0)
	write(certificates.New(t, -time.Hour))
	r.sweep(0, 0)
	write(certificates.New(t, time.Hour))
	r.sweep(3, 27)
}

func TestDrift_PausedRolloutTakesNoSlot(t *testing.T) {
	t.Parallel()
	r := newLoginRollout(t)
	r.setSecret("shared", "bad")
	for i := range 3 {
		r.proxies[i].AuthRef = nil
		r.replace(&r.proxies[i])
		r.proxies[3+i].SecretRef = nil // outside the paused rollout
	}
	r.setLogin("user:new")
	r.sweep(3, 24)
}
