package activities_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/activity"
	"go.temporal.io/sdk/temporal"
	sdktest "go.temporal.io/sdk/testsuite"

	"github.com/egressfleet/egressfleet/activities"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

// fixture runs the activities against a fake backend with fault injection.
type fixture struct {
	t       *testing.T
	backend *fake.Faults
	act     *activities.Instances
	env     *sdktest.TestActivityEnvironment
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	fx := &fixture{
		t: t, backend: fake.WithFaults(fake.New("fake")),
		env: new(sdktest.WorkflowTestSuite).NewTestActivityEnvironment(),
	}
	fx.act = &activities.Instances{
		Lookup: func(name string) (providers.Provider, func(), bool) {
			return fx.backend, func() {}, name == "fake"
		},
		Installation: fake.DefaultInstallation, SecretsDir: t.TempDir(),
	}
	fx.env.RegisterActivity(fx.act)
	return fx
}

// run executes one attempt and decodes its result.
func run[T any](fx *fixture, activity, in any) (out T, err error) {
	v, err := fx.env.ExecuteActivity(activity, in)
	if err == nil && v.HasValue() {
		require.NoError(fx.t, v.Get(&out))
	}
	return out, err
}

var createInput = activities.CreateInput{Provider: "fake", UID: "u1", Attempt: 1, Owner: "default/a", Port: 3128}

func (fx *fixture) create() activities.InstanceRef {
	fx.t.Helper()
	out, err := run[activities.Created](fx, fx.act.CreateInstance, createInput)
	require.NoError(fx.t, err)
	return activities.InstanceRef{Provider: "fake", ID: out.ID}
}

func TestInstance_Lifecycle(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	ref := fx.create()
	require.Equal(t, ref, fx.create(), "create must be idempotent")
	got, err := run[activities.Answer](fx, fx.act.GetInstance, ref)
	require.NoError(t, err)
	require.Equal(t, "u1", got.Instance.UID)
	found, err := run[activities.Answer](fx, fx.act.FindInstance, activities.OwnRef{Provider: "fake", UID: "u1"})
	require.NoError(t, err)
	require.Equal(t, ref.ID, found.Instance.ID)
	other, err := run[activities.Answer](fx, fx.act.FindInstance, activities.OwnRef{Provider: "fake", UID: "u2"})
	require.NoError(t, err)
	require.Equal(t, activities.Answer{Gone: true}, other)
	_, err = run[any](fx, fx.act.DeleteInstance, ref)
	require.NoError(t, err)
	gone, err := run[activities.Answer](fx, fx.act.GetInstance, ref)
	require.NoError(t, err, "a missing instance is not an error")
	require.Equal(t, activities.Answer{Gone: true}, gone)
}

func TestGetInstance_ReportsAsyncCreateFailure(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	fx.backend.FailCreate(providers.ErrQuotaExceeded, "stockout")
	got, err := run[activities.Answer](fx, fx.act.GetInstance, fx.create())
	require.NoError(t, err)
	require.Equal(t, providers.ErrQuotaExceeded, got.CreateFailed.Class)
	require.Contains(t, got.CreateFailed.Text, "stockout")
}

func TestGetInstance_NamesUnconfiguredProvider(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	_, err := run[activities.Answer](fx, fx.act.GetInstance, activities.InstanceRef{Provider: "later", ID: "x"})
	f := activities.FaultOf(err)
	require.Equal(t, providers.ErrPermanent, f.Class)
	require.Equal(t, v1.ReasonProviderNotConfigured, f.Reason)
	require.Contains(t, f.Text, "later")
}

func TestFindInstance_FailsWhenListFails(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	fx.create()
	fx.backend.Before(providers.OpList, fake.Failing(providers.ErrTransient))
	_, err := run[activities.Answer](fx, fx.act.FindInstance, activities.OwnRef{Provider: "fake", UID: "u1"})
	require.Equal(t, providers.ErrTransient, activities.ErrorClass(err), "a failed listing must not mean Gone")
}

func TestCreateInstance_ResolvesSecretAndChecksDigest(t *testing.T) {
	t.Parallel()
	const content = "s3nt1nel\x00\xff"
	fx := newFixture(t)
	ref := v1.SecretRef{Name: "init", Key: "user-data"}
	require.NoError(t, os.Mkdir(filepath.Join(fx.act.SecretsDir, ref.Name), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(fx.act.SecretsDir, ref.Name, ref.Key), []byte(content), 0o600))
	digestInput := activities.DigestInput{Provider: "fake", Ref: ref}
	digest, err := run[activities.SecretDigest](fx, fx.act.DigestCloudInit, digestInput)
	require.NoError(t, err)
	require.Equal(t, activities.SecretDigest{Ref: ref, SHA256: v1.Digest([]byte(content)), Bytes: len(content)}, digest)

	in := createInput
	in.CloudInit.SecretRef, in.Digest = &ref, digest.SHA256
	_, err = run[activities.Created](fx, fx.act.CreateInstance, in)
	require.NoError(t, err)
	require.Equal(t, content, string(fx.backend.Requests()[0].CloudInit), "byte for byte")

	in.Digest = v1.Digest([]byte("old content"))
	_, err = run[activities.Created](fx, fx.act.CreateInstance, in)
	require.Equal(t, providers.ErrTransient, activities.ErrorClass(err))
	require.NotContains(t, err.Error(), "s3nt1nel")
}

func TestDigestCloudInit_NamesUnreadableSecret(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	outside := filepath.Join(t.TempDir(), "outside")
	require.NoError(t, os.WriteFile(outside, []byte("not for you"), 0o600))
	require.NoError(t, os.Mkdir(filepath.Join(fx.act.SecretsDir, "init"), 0o700))
	require.NoError(t, os.Symlink(outside, filepath.Join(fx.act.SecretsDir, "init", "link")))
	big := make([]byte, 1<<20+1)
	require.NoError(t, os.WriteFile(filepath.Join(fx.act.SecretsDir, "init", "big"), big, 0o600))
	for name, tc := range map[string]struct {
		key   string
		class providers.Class
	}{
		"missing": {"missing", providers.ErrTransient}, "symlink escapes": {"link", providers.ErrTransient},
		"too large": {"big", providers.ErrPermanent},
	} {
		_, err := run[any](fx, fx.act.DigestCloudInit, activities.DigestInput{
			Provider: "fake", Ref: v1.SecretRef{Name: "init", Key: tc.key},
		})
		require.Equal(t, tc.class, activities.ErrorClass(err), name)
		require.ErrorContains(t, err, tc.key)
		require.NotContains(t, err.Error(), fx.act.SecretsDir)
		require.NotContains(t, err.Error(), "not for you")
	}
	fx.act.SecretsDir = ""
	_, err := run[any](fx, fx.act.DigestCloudInit, activities.DigestInput{
		Provider: "fake", Ref: v1.SecretRef{Name: "a", Key: "b"},
	})
	require.Equal(t, providers.ErrPermanent, activities.ErrorClass(err))
}

const poll = 7 * time.Minute

// awaitChange runs one attempt of AwaitChange.
func (fx *fixture) awaitChange(
	ref activities.InstanceRef, known activities.Known, lease time.Duration,
) (activities.Answer, error) {
	return run[activities.Answer](fx, fx.act.AwaitChange, activities.WatchInput{
		Ref: ref, Known: known, Poll: poll, MaxPoll: poll, Lease: lease,
	})
}

func TestAwaitChange_RetriesWhenUnchanged(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	ref := fx.create()
	running := activities.KnownOf(&fx.backend.Instances()[0])
	for name, tc := range map[string]struct {
		known  activities.Known
		broken fake.Hook
	}{
		"still running": {running, nil},
		"same error class": {
			activities.Known{Failure: providers.ErrQuotaExceeded}, fake.Failing(providers.ErrQuotaExceeded),
		},
	} {
		fx.backend.Before(providers.OpGet, tc.broken)
		_, err := fx.awaitChange(ref, tc.known, time.Hour)
		var app *temporal.ApplicationError
		require.ErrorAs(t, err, &app, name)
		require.Equal(t, "Unchanged", app.Type(), name)
		require.Equal(t, poll, app.NextRetryDelay(), name)
		require.Equal(t, temporal.ApplicationErrorCategoryBenign, app.Category(), name)
		require.False(t, app.NonRetryable(), name)
	}
}

func TestAwaitChange_ReturnsChanges(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	ref := fx.create()
	running := activities.KnownOf(&fx.backend.Instances()[0])
	broken := running
	broken.Failure = providers.ErrTransient
	for name, tc := range map[string]struct {
		known activities.Known
		lease time.Duration
	}{
		"first poll":    {activities.Known{}, time.Hour},
		"state changed": {activities.Known{State: providers.StateProvisioning}, time.Hour},
		"outage ended":  {broken, time.Hour},
		"lease expired": {running, 0},
	} {
		out, err := fx.awaitChange(ref, tc.known, tc.lease)
		require.NoError(t, err, name)
		require.Equal(t, providers.StateRunning, out.Instance.State, name)
	}
	fx.backend.Before(providers.OpGet, fake.Failing(providers.ErrNotFound))
	out, err := fx.awaitChange(ref, running, time.Hour)
	require.NoError(t, err)
	require.True(t, out.Gone)
	for name, known := range map[string]activities.Known{"was running": running, "had another error": broken} {
		fx.backend.Before(providers.OpGet, fake.Failing(providers.ErrPermanent))
		_, err := fx.awaitChange(ref, known, time.Hour)
		require.Equal(t, providers.ErrPermanent, activities.ErrorClass(err), name)
		require.ErrorContains(t, err, "injected", name)
	}
}

func TestAwaitChange_ToleratesBriefOutage(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	ref := fx.create()
	running := activities.KnownOf(&fx.backend.Instances()[0])
	fx.backend.Before(providers.OpGet, fake.Once(providers.ErrTransient))
	_, err := run[activities.Answer](fx, fx.act.AwaitChange, activities.WatchInput{
		Ref: ref, Known: running, Poll: poll, MaxPoll: poll, Lease: time.Hour, Outlast: time.Minute,
	})
	require.ErrorContains(t, err, "unchanged", "the second poll succeeds")
	require.Equal(t, 2, fx.backend.Calls(providers.OpGet))
}

func TestAwaitChange_FreshSkipsFirstPoll(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	_, err := run[activities.Answer](fx, fx.act.AwaitChange, activities.WatchInput{
		Ref: fx.create(), Poll: poll, MaxPoll: poll, Lease: time.Hour, Fresh: true,
	})
	require.ErrorContains(t, err, "unchanged")
	require.Zero(t, fx.backend.Calls(providers.OpGet))
}

func TestGetInstance_PanicIsTransient(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	fx.backend.Before(providers.OpGet, func(context.Context) error { panic("nil map") })
	_, err := run[activities.Answer](fx, fx.act.GetInstance, activities.InstanceRef{Provider: "fake", ID: "mem/a"})
	require.Equal(t, providers.ErrTransient, activities.ErrorClass(err))
	require.ErrorContains(t, err, "panicked: nil map")
}

// partialLister omits a zone from its inventory.
type partialLister struct{ *fake.Faults }

func (p partialLister) Inventory(context.Context) (providers.Inventory, error) {
	return providers.Inventory{Omitted: []string{"zone b"}}, nil
}

func TestFindInstance_FailsOnPartialListing(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	fx.act.Lookup = func(string) (providers.Provider, func(), bool) { return partialLister{fx.backend}, func() {}, true }
	_, err := run[activities.Answer](fx, fx.act.FindInstance, activities.OwnRef{Provider: "fake", UID: "u1"})
	require.Equal(t, providers.ErrTransient, activities.ErrorClass(err))
	require.ErrorContains(t, err, "zone b")
}

// A cancelled provider can still return its error, which an attempt timeout would hide.
func TestCalls_ExpireBeforeAttempt(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	within := map[string]bool{}
	for _, op := range []string{providers.OpCreate, providers.OpGet, providers.OpList, providers.OpDelete} {
		fx.backend.Before(op, func(ctx context.Context) error {
			deadline, ok := ctx.Deadline()
			within[op] = ok && deadline.Before(activity.GetInfo(ctx).Deadline)
			return nil
		})
	}
	ref := fx.create()
	_, err := run[activities.Answer](fx, fx.act.GetInstance, ref)
	require.NoError(t, err)
	_, err = run[activities.Answer](fx, fx.act.FindInstance, activities.OwnRef{Provider: "fake", UID: "u1"})
	require.NoError(t, err)
	_, err = run[any](fx, fx.act.DeleteInstance, ref)
	require.NoError(t, err)
	require.Equal(t, map[string]bool{
		providers.OpCreate: true, providers.OpGet: true, providers.OpList: true, providers.OpDelete: true,
	}, within)
}

func TestCalls_ReleaseProviderAfterReturn(t *testing.T) {
	t.Parallel()
	for name, hook := range map[string]fake.Hook{
		"success":  func(context.Context) error { return nil },
		"an error": fake.Failing(providers.ErrPermanent),
		"a panic":  func(context.Context) error { panic("nil map") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			fx := newFixture(t)
			released := 0
			fx.act.Lookup = func(string) (providers.Provider, func(), bool) {
				return fx.backend, func() { released++ }, true
			}
			fx.backend.Before(providers.OpDelete, func(ctx context.Context) error {
				require.Zero(t, released, "released during the call")
				return hook(ctx)
			})
			_, err := run[struct{}](fx, fx.act.DeleteInstance, activities.InstanceRef{Provider: "fake", ID: "mem/a"})
			require.Equal(t, name == "success", err == nil)
			require.Equal(t, 1, released)
		})
	}
}
