package activities_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/disruption"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

// rollout is a fleet of 30 proxies that share a secret, so its budget is 3. A proxy is
// replaced as soon as it is hinted, and stays down if the content is "bad".
type rollout struct {
	activities.Watched
	*fixture
	proxies []activities.Expected
	content string
	hints   int
}

func newRollout(t *testing.T) *rollout {
	t.Helper()
	r := &rollout{fixture: newFixture(t), proxies: make([]activities.Expected, 30)}
	r.backend = planted(len(r.proxies))
	r.env.RegisterActivity(&activities.Drift{Instances: r.act, Fleet: r})
	r.write("shared", "old")
	for i := range r.proxies {
		name := fmt.Sprintf("p%d", i)
		r.proxies[i] = activities.Expected{
			Name: name, ID: fake.ID(name), UID: fmt.Sprintf("uid-%d", i), SecretRef: &v1.SecretRef{Name: "shared", Key: "k"},
		}
		r.replace(&r.proxies[i])
	}
	return r
}

func (r *rollout) write(secret, content string) {
	dir := filepath.Join(r.act.SecretsDir, secret)
	require.NoError(r.t, os.MkdirAll(dir, 0o700))
	require.NoError(r.t, os.WriteFile(filepath.Join(dir, "k"), []byte(content), 0o600))
	r.content = content
}

func (r *rollout) replace(e *activities.Expected) {
	used := v1.Digest([]byte(r.content))
	e.Made = func(digest string) bool { return digest == used }
	e.NotRunning, e.Member.State = false, disruption.Ready
	if r.content == "bad" {
		e.NotRunning, e.Member.State = true, disruption.Down
	}
}

func (r *rollout) Expected(context.Context, string) ([]activities.Expected, error) {
	return slices.Clone(r.proxies), nil
}

func (r *rollout) Hint(_ context.Context, e activities.Expected, h activities.Hint) error {
	r.hints++
	if h.Secret {
		r.replace(&r.proxies[slices.IndexFunc(r.proxies, func(p activities.Expected) bool { return p.ID == e.ID })])
	}
	return nil
}

func (r *rollout) sweep(hinted, deferred int) activities.DriftReport {
	r.t.Helper()
	r.hints = 0
	report, err := run[activities.DriftReport](r.fixture, "SweepDrift", activities.DriftInput{Provider: "fake"})
	require.NoError(r.t, err)
	require.Equal(r.t, []int{hinted, hinted, deferred}, []int{r.hints, report.Hinted, report.Deferred})
	require.Equal(r.t, hinted+deferred, len(report.Hints)+report.Unlisted)
	return report
}

func TestDrift_RollsSharedSecretInBatches(t *testing.T) {
	t.Parallel()
	r := newRollout(t)
	r.write("shared", "new")
	for left := 27; left >= 0; left -= 3 {
		r.sweep(3, left)
	}
	r.sweep(0, 0)
}

func TestDrift_PausesBadSecretUntilItIsFixed(t *testing.T) {
	t.Parallel()
	r := newRollout(t)
	r.write("shared", "bad")
	r.sweep(3, 27)
	paused := r.sweep(0, 27)
	require.Equal(t, 27, paused.Running)
	require.Contains(t, paused.Hints[0].Deferred, "3 updated proxies are not ready")
	r.write("shared", "old")
	r.sweep(3, 0)
	require.Equal(t, 30, r.sweep(0, 0).Running)
}

func TestDrift_UnusableSecretTakesNoSlot(t *testing.T) {
	t.Parallel()
	r := newRollout(t)
	r.proxies[0].SecretRef.Name, r.proxies[1].SecretRef.Name = "other", "missing"
	r.write("shared", "\n")
	r.write("other", "new")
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
	r.write("shared", "new")
	r.sweep(13, 17)
}

func TestDrift_PausesWhenUpdatedInstancesDie(t *testing.T) {
	t.Parallel()
	r := newRollout(t)
	r.write("shared", "new")
	for _, h := range r.sweep(3, 27).Hints[:3] {
		r.backend.Lose(h.ID)
	}
	r.sweep(3, 27)
}

func TestDrift_PlanSendsNoHint(t *testing.T) {
	t.Parallel()
	r := newRollout(t)
	r.backend.Lose(r.proxies[0].ID)
	r.write("shared", "new")
	report, err := run[activities.DriftReport](r.fixture, "SweepDrift", activities.DriftInput{Provider: "fake", Plan: true})
	require.NoError(t, err)
	require.Equal(t, 4, report.Hinted)
	require.Zero(t, r.hints)
}
