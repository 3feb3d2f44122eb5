package realserver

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
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/starter/fleet"
	"github.com/egressfleet/egressfleet/worker/hands"
	"github.com/egressfleet/egressfleet/workflows/drift"
)

// watched is the fleet as a drift sweep asks for it, only this lab's proxy.
type watched struct {
	hands.Watched
	l *lab
}

func (w watched) Expected(ctx context.Context, provider string) (out []activities.Expected, err error) {
	all, err := w.Watched.Expected(ctx, provider)
	for _, e := range all {
		if e.Name == w.l.name {
			out = append(out, e)
		}
	}
	return out, err
}

// newDriftLab is a lab whose workers look for drift. The proxy itself looks once an hour.
func newDriftLab(t *testing.T) *lab {
	t.Helper()
	l := newLab(t, quick())
	l.secrets = t.TempDir()
	l.hands = []any{
		&activities.Drift{Instances: l.instances(), Fleet: watched{hands.Watched{Client: l.Client}, l}},
		&activities.Orphans{Instances: l.instances(), Names: func() []string { return []string{"fake"} }},
	}
	return l
}

// noticed sweeps until Visibility shows the proxy, and returns the sweep.
func (l *lab) noticed() (s drift.Sweep) {
	l.t.Helper()
	schedule := fleet.DriftSweep()
	schedule.ID = l.name
	require.Eventually(l.t, func() bool {
		var r drift.Result
		require.NoError(l.t, l.RunSweep(l.t.Context(), schedule, drift.Input{}, &r))
		s = r.Sweeps[0]
		return s.Running == 1
	}, soon, tick)
	return s
}

func TestDriftIsNoticedAndThenLookedAt(t *testing.T) {
	for name, tc := range map[string]struct {
		happens func(*lab, string)
		hints   int
		creates int
	}{
		"nothing":    {func(*lab, string) {}, 0, 1},
		"it is gone": {func(l *lab, id string) { l.backend.Lose(id) }, 1, 2},
		"it stopped": {func(l *lab, id string) { l.backend.SetState(id, providers.StateStopped) }, 1, 2},
		"it moved":   {func(l *lab, id string) { l.backend.SetIP(id, "127.9.9.9") }, 1, 1},
		"a listing that shows nothing": {
			func(l *lab, _ string) { l.blind.Store(true) }, 1, 1,
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newDriftLab(t)
			l.born()
			tc.happens(l, l.backend.Instances()[0].ID)
			require.Equal(t, tc.hints, l.noticed().Hinted)
			require.Eventually(t, func() bool {
				is := l.backend.Instances()
				return l.backend.Calls(providers.OpCreate) == tc.creates && len(is) == 1 && l.get().Status.IP == is[0].IP
			}, soon, tick)
			l.deleted()
		})
	}
}

func TestAnotherContentOfASecretReplacesTheInstance(t *testing.T) {
	l := newDriftLab(t)
	file := filepath.Join(l.secrets, "init", "user-data")
	require.NoError(t, os.Mkdir(filepath.Dir(file), 0o700))
	require.NoError(t, os.WriteFile(file, []byte("one"), 0o600))
	l.work()
	secret := spec
	secret.CloudInit.SecretRef = &v1.SecretRef{Name: "init", Key: "user-data"}
	l.apply("apply", secret)
	l.running()
	require.Zero(t, l.noticed().Hinted)
	require.NoError(t, os.WriteFile(file, []byte("two"), 0o600))
	require.Equal(t, 1, l.noticed().Hinted)
	require.Eventually(t, func() bool { return l.backend.Calls(providers.OpCreate) == 2 }, soon, tick)
	l.running()
	require.Equal(t, "two", string(l.backend.Requests()[1].CloudInit))
	l.deleted()
}

func TestDrift_RollsSharedSecretThroughItsProxies(t *testing.T) {
	const proxies = 3
	l := newLab(t, quick())
	l.secrets, l.knows = t.TempDir(), func(provider string) bool { return provider == l.name }
	l.hands = []any{&activities.Drift{Instances: l.instances(), Fleet: hands.Watched{Client: l.Client}}}
	file := filepath.Join(l.secrets, "init", "user-data")
	require.NoError(t, os.Mkdir(filepath.Dir(file), 0o700))
	require.NoError(t, os.WriteFile(file, []byte("one"), 0o600))
	l.work()
	for i := range proxies {
		p := l.wanted(v1.ProxySpec{Provider: l.name, Port: 3128, HealthCheck: v1.HealthCheck{Disabled: true}})
		p.Metadata.Name = fmt.Sprintf("%s-%d", l.name, i)
		p.Spec.CloudInit.SecretRef = &v1.SecretRef{Name: "init", Key: "user-data"}
		_, _, err := l.Apply(t.Context(), p, fleet.Request{ID: "apply"})
		require.NoError(t, err)
	}
	sweep := func() drift.Sweep {
		var r drift.Result
		schedule := fleet.DriftSweep()
		schedule.ID = l.name
		require.NoError(t, l.RunSweep(t.Context(), schedule, drift.Input{Providers: []string{l.name}}, &r))
		return r.Sweeps[0]
	}
	awaitOutdated := func(n int) {
		require.Eventually(t, func() bool {
			all, err := hands.Watched{Client: l.Client}.Running(t.Context(), l.name)
			updated := func(e activities.Expected) bool { return e.Made(v1.Digest([]byte("two"))) }
			return err == nil && len(all) == proxies && len(slices.DeleteFunc(all, updated)) == n
		}, soon, tick)
	}
	awaitOutdated(proxies)
	require.NoError(t, os.WriteFile(file, []byte("two"), 0o600))
	for done := 1; done <= proxies; done++ {
		s := sweep()
		require.Equal(t, []int{1, proxies - done}, []int{s.Hinted, s.Deferred})
		awaitOutdated(proxies - done)
		require.Equal(t, proxies+done, l.backend.Calls(providers.OpCreate))
	}
	for i := range proxies {
		_, err := l.Delete(t.Context(), "default", fmt.Sprintf("%s-%d", l.name, i), "test", fleet.Request{})
		require.NoError(t, err)
	}
}
