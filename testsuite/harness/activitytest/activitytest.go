// Package activitytest provides the fixtures shared by the tests of the activity packages.
package activitytest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	sdktest "go.temporal.io/sdk/testsuite"

	"github.com/egressfleet/egressfleet/activities/instance"
	"github.com/egressfleet/egressfleet/activities/ownership"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

// CreatedAt is the creation time of the instance of a Proxy.
var CreatedAt = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

// Proxy returns a running proxy, modified by change if it is not nil.
func Proxy(name string, change func(*v1.Proxy)) v1.Proxy {
	p := v1.Proxy{
		Metadata: v1.Metadata{Namespace: "default", Name: name, UID: "uid-" + name},
		Spec:     v1.ProxySpec{Provider: "gcp", Port: 1},
		Status:   v1.ProxyStatus{Phase: v1.PhaseRunning, IP: "203.0.113.7", InstanceCreatedAt: CreatedAt},
	}
	if change != nil {
		change(&p)
	}
	return p
}

// ProxyInPhase returns a proxy that was replaced once and has been in phase for age.
func ProxyInPhase(name string, phase v1.Phase, age time.Duration) v1.Proxy {
	return Proxy(name, func(p *v1.Proxy) {
		p.Status = v1.ProxyStatus{Phase: phase, Since: time.Now().Add(-age), Replacements: 1}
	})
}

// Owners is a stub ownership.Reader.
type Owners struct {
	OnLookup    func(owner string) // optional; runs before each lookup
	Open        map[string]bool
	States      map[string]ownership.State
	Err         error
	InstalledAt time.Time
	Drained     map[string]time.Time // by owner
}

// OpenUIDs implements ownership.Reader.
func (o *Owners) OpenUIDs(context.Context) (map[string]bool, error) {
	return o.Open, nil
}

// Owner implements ownership.Reader.
func (o *Owners) Owner(_ context.Context, owner, _ string) (ownership.State, error) {
	if o.OnLookup != nil {
		o.OnLookup(owner)
	}
	return o.States[owner], o.Err
}

// DrainedAfterJob implements ownership.Reader.
func (o *Owners) DrainedAfterJob(_ context.Context, owner, _ string) (time.Time, error) {
	return o.Drained[owner], o.Err
}

// InstallationTime implements ownership.Reader.
func (o *Owners) InstallationTime(context.Context) (time.Time, error) { return o.InstalledAt, nil }

// Backend returns a fake backend with n hour-old instances, owned by default/p0, default/p1 and
// so on.
func Backend(n int) *fake.Faults {
	backend := fake.WithFaults(fake.New("lab"))
	for i := range n {
		backend.Plant(providers.Instance{
			ID: fake.ID(fmt.Sprintf("p%d", i)), UID: fmt.Sprintf("uid-%d", i), Installation: fake.DefaultInstallation,
			Owner: fmt.Sprintf("default/p%d", i), State: providers.StateRunning, CreatedAt: time.Now().Add(-time.Hour),
		})
	}
	return backend
}

// Instances returns instance activities that resolve every provider name to p.
func Instances(p providers.Provider, release func()) *instance.Activities {
	return &instance.Activities{
		Lookup:       func(string) (providers.Provider, func(), bool) { return p, release, true },
		Installation: fake.DefaultInstallation,
	}
}

// WriteSecret stores a secret in a secrets directory.
func WriteSecret(t *testing.T, secretsDir string, ref v1.SecretRef, content []byte) {
	t.Helper()
	dir := filepath.Join(secretsDir, ref.Name)
	require.NoError(t, os.MkdirAll(dir, 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(dir, ref.Key), content, 0o600))
}

// Run executes one attempt of an activity and decodes its result.
func Run[T any](t *testing.T, activity any, args ...any) (out T, err error) {
	t.Helper()
	env := new(sdktest.WorkflowTestSuite).NewTestActivityEnvironment()
	env.RegisterActivity(activity)
	v, err := env.ExecuteActivity(activity, args...)
	if err == nil && v.HasValue() {
		require.NoError(t, v.Get(&out))
	}
	return out, err
}
