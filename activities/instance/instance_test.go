package instance_test

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/harness/activitytest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/activity"
	"go.temporal.io/sdk/temporal"

	"github.com/egressfleet/egressfleet/activities/instance"
	"github.com/egressfleet/egressfleet/activities/providererr"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

// fixture runs the activities against a fake backend with fault injection.
type fixture struct {
	t       *testing.T
	backend *fake.Faults
	acts    *instance.Activities
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	fx := &fixture{t: t, backend: fake.WithFaults(fake.New("fake"))}
	fx.acts = &instance.Activities{
		Lookup: func(name string) (providers.Provider, func(), bool) {
			return fx.backend, func() {}, name == "fake"
		},
		Installation: fake.DefaultInstallation, SecretsDir: t.TempDir(),
	}
	return fx
}

var createInput = instance.CreateInput{Provider: "fake", UID: "u1", Attempt: 1, Owner: "default/a", Port: 3128}

func (fx *fixture) create() instance.Ref {
	fx.t.Helper()
	out, err := activitytest.Run[instance.CreateResult](fx.t, fx.acts.CreateInstance, createInput)
	require.NoError(fx.t, err)
	return instance.Ref{Provider: "fake", ID: out.ID}
}

func (fx *fixture) find(uid string) (instance.Observation, error) {
	in := instance.FindInput{Provider: "fake", UID: uid}
	return activitytest.Run[instance.Observation](fx.t, fx.acts.FindInstance, in)
}

func TestInstance_Lifecycle(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	ref := fx.create()
	require.Equal(t, ref, fx.create(), "create must be idempotent")
	got, err := activitytest.Run[instance.Observation](t, fx.acts.GetInstance, ref)
	require.NoError(t, err)
	require.Equal(t, "u1", got.Instance.UID)
	found, err := fx.find("u1")
	require.NoError(t, err)
	require.Equal(t, ref.ID, found.Instance.ID)
	other, err := fx.find("u2")
	require.NoError(t, err)
	require.Equal(t, instance.Observation{Gone: true}, other)
	_, err = activitytest.Run[any](t, fx.acts.DeleteInstance, ref)
	require.NoError(t, err)
	gone, err := activitytest.Run[instance.Observation](t, fx.acts.GetInstance, ref)
	require.NoError(t, err, "a missing instance is not an error")
	require.Equal(t, instance.Observation{Gone: true}, gone)
}

func TestGetInstance_ReportsAsyncCreateFailure(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	fx.backend.FailCreate(providers.ErrQuotaExceeded, "stockout")
	got, err := activitytest.Run[instance.Observation](t, fx.acts.GetInstance, fx.create())
	require.NoError(t, err)
	require.Equal(t, providers.ErrQuotaExceeded, got.CreateFailed.Class)
	require.Contains(t, got.CreateFailed.Text, "stockout")
}

func TestGetInstance_NamesUnconfiguredProvider(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	_, err := activitytest.Run[instance.Observation](t, fx.acts.GetInstance, instance.Ref{Provider: "later", ID: "x"})
	f := providererr.Decode(err)
	require.Equal(t, providers.ErrPermanent, f.Class)
	require.Equal(t, v1.ReasonProviderNotConfigured, f.Reason)
	require.Contains(t, f.Text, "later")
}

func TestFindInstance_FailsWhenListFails(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	fx.create()
	fx.backend.Before(providers.OpList, fake.Failing(providers.ErrTransient))
	_, err := fx.find("u1")
	require.Equal(t, providers.ErrTransient, providererr.ClassOf(err), "a failed listing must not mean Gone")
}

func TestCreateInstance_ResolvesSecretAndChecksDigest(t *testing.T) {
	t.Parallel()
	const content = "s3nt1nel\x00\xff"
	fx := newFixture(t)
	ref := v1.SecretRef{Name: "init", Key: "user-data"}
	activitytest.WriteSecret(t, fx.acts.SecretsDir, ref, []byte(content))
	digestInput := instance.DigestInput{Provider: "fake", Ref: ref}
	digest, err := activitytest.Run[instance.SecretDigest](t, fx.acts.DigestCloudInit, digestInput)
	require.NoError(t, err)
	require.Equal(t, instance.SecretDigest{Ref: ref, SHA256: v1.Digest([]byte(content)), Bytes: len(content)}, digest)

	in := createInput
	in.CloudInit.SecretRef, in.Digest = &ref, digest.SHA256
	_, err = activitytest.Run[instance.CreateResult](t, fx.acts.CreateInstance, in)
	require.NoError(t, err)
	require.Equal(t, content, string(fx.backend.Requests()[0].CloudInit), "byte for byte")

	in.Digest = v1.Digest([]byte("old content"))
	_, err = activitytest.Run[instance.CreateResult](t, fx.acts.CreateInstance, in)
	require.Equal(t, providers.ErrTransient, providererr.ClassOf(err))
	require.NotContains(t, err.Error(), "s3nt1nel")
}

func TestDigestCloudInit_NamesUnreadableSecret(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	outside := filepath.Join(t.TempDir(), "outside")
	require.NoError(t, os.WriteFile(outside, []byte("not for you"), 0o600))
	require.NoError(t, os.Mkdir(filepath.Join(fx.acts.SecretsDir, "init"), 0o700))
	require.NoError(t, os.Symlink(outside, filepath.Join(fx.acts.SecretsDir, "init", "link")))
	big := make([]byte, 1<<20+1)
	require.NoError(t, os.WriteFile(filepath.Join(fx.acts.SecretsDir, "init", "big"), big, 0o600))
	for name, tc := range map[string]struct {
		key   string
		class providers.Class
	}{
		"missing": {"missing", providers.ErrTransient}, "symlink escapes": {"link", providers.ErrTransient},
		"too large": {"big", providers.ErrPermanent},
	} {
		_, err := activitytest.Run[any](t, fx.acts.DigestCloudInit, instance.DigestInput{
			Provider: "fake", Ref: v1.SecretRef{Name: "init", Key: tc.key},
		})
		require.Equal(t, tc.class, providererr.ClassOf(err), name)
		require.ErrorContains(t, err, tc.key)
		require.NotContains(t, err.Error(), fx.acts.SecretsDir)
		require.NotContains(t, err.Error(), "not for you")
	}
	fx = newFixture(t)
	fx.acts.SecretsDir = ""
	_, err := activitytest.Run[any](t, fx.acts.DigestCloudInit, instance.DigestInput{
		Provider: "fake", Ref: v1.SecretRef{Name: "a", Key: "b"},
	})
	require.Equal(t, providers.ErrPermanent, providererr.ClassOf(err))
}

const poll = 7 * time.Minute

// awaitChange runs one attempt of AwaitChange.
func (fx *fixture) awaitChange(
	ref instance.Ref, known instance.Snapshot, lease time.Duration,
) (instance.Observation, error) {
	return activitytest.Run[instance.Observation](fx.t, fx.acts.AwaitChange, instance.WatchInput{
		Ref: ref, Known: known, Poll: poll, MaxPoll: poll, Lease: lease,
	})
}

func TestAwaitChange_RetriesWhenUnchanged(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	ref := fx.create()
	running := instance.SnapshotOf(&fx.backend.Instances()[0])
	for name, tc := range map[string]struct {
		known  instance.Snapshot
		broken fake.Hook
	}{
		"still running": {running, nil},
		"same error class": {
			instance.Snapshot{Failure: providers.ErrQuotaExceeded}, fake.Failing(providers.ErrQuotaExceeded),
		},
	} {
		fx.backend.Before(providers.OpGet, tc.broken)
		_, err := fx.awaitChange(ref, tc.known, time.Hour)
		var app *temporal.ApplicationError
		require.ErrorAs(t, err, &app, name)
		require.Equal(t, "Unchanged", app.Type(), name)
		require.Regexp(t, "is unchanged.*attempt count is normal", app.Message(), name)
		require.Equal(t, poll, app.NextRetryDelay(), name)
		require.Equal(t, temporal.ApplicationErrorCategoryBenign, app.Category(), name)
		require.False(t, app.NonRetryable(), name)
	}
}

func TestAwaitChange_ReturnsChanges(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	ref := fx.create()
	running := instance.SnapshotOf(&fx.backend.Instances()[0])
	broken := running
	broken.Failure = providers.ErrTransient
	for name, tc := range map[string]struct {
		known instance.Snapshot
		lease time.Duration
	}{
		"first poll":    {instance.Snapshot{}, time.Hour},
		"state changed": {instance.Snapshot{State: providers.StateProvisioning}, time.Hour},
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
	for name, known := range map[string]instance.Snapshot{"was running": running, "had another error": broken} {
		fx.backend.Before(providers.OpGet, fake.Failing(providers.ErrPermanent))
		_, err := fx.awaitChange(ref, known, time.Hour)
		require.Equal(t, providers.ErrPermanent, providererr.ClassOf(err), name)
		require.ErrorContains(t, err, "injected", name)
	}
}

func TestAwaitChange_ToleratesBriefOutage(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	ref := fx.create()
	running := instance.SnapshotOf(&fx.backend.Instances()[0])
	fx.backend.Before(providers.OpGet, fake.Once(providers.ErrTransient))
	_, err := activitytest.Run[instance.Observation](t, fx.acts.AwaitChange, instance.WatchInput{
		Ref: ref, Known: running, Poll: poll, MaxPoll: poll, Lease: time.Hour, TolerateErrorsFor: time.Minute,
	})
	require.ErrorContains(t, err, "unchanged", "the second poll succeeds")
	require.Equal(t, 2, fx.backend.Calls(providers.OpGet))
}

func TestAwaitChange_FreshSkipsFirstPoll(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	_, err := activitytest.Run[instance.Observation](t, fx.acts.AwaitChange, instance.WatchInput{
		Ref: fx.create(), Poll: poll, MaxPoll: poll, Lease: time.Hour, Fresh: true,
	})
	require.ErrorContains(t, err, "unchanged")
	require.Zero(t, fx.backend.Calls(providers.OpGet))
}

func TestGetInstance_PanicIsTransient(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	fx.backend.Before(providers.OpGet, func(context.Context) error { panic("nil map") })
	_, err := activitytest.Run[instance.Observation](t, fx.acts.GetInstance, instance.Ref{Provider: "fake", ID: "mem/a"})
	require.Equal(t, providers.ErrTransient, providererr.ClassOf(err))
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
	fx.acts.Lookup = func(string) (providers.Provider, func(), bool) { return partialLister{fx.backend}, func() {}, true }
	_, err := fx.find("u1")
	require.Equal(t, providers.ErrTransient, providererr.ClassOf(err))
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
	_, err := activitytest.Run[instance.Observation](t, fx.acts.GetInstance, ref)
	require.NoError(t, err)
	_, err = fx.find("u1")
	require.NoError(t, err)
	_, err = activitytest.Run[any](t, fx.acts.DeleteInstance, ref)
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
			fx.acts.Lookup = func(string) (providers.Provider, func(), bool) {
				return fx.backend, func() { released++ }, true
			}
			fx.backend.Before(providers.OpDelete, func(ctx context.Context) error {
				require.Zero(t, released, "released during the call")
				return hook(ctx)
			})
			_, err := activitytest.Run[struct{}](t, fx.acts.DeleteInstance, instance.Ref{Provider: "fake", ID: "mem/a"})
			require.Equal(t, name == "success", err == nil)
			require.Equal(t, 1, released)
		})
	}
}

func TestGetInstance_DoesNotListALargeFleetForEveryNotFound(t *testing.T) {
	t.Parallel()
	for instances, listings := range map[int]int{100: 3, 101: 1} {
		fx := newFixture(t)
		for i := range instances {
			uid := strconv.Itoa(i)
			fx.backend.Plant(providers.Instance{ID: fake.ID(uid), UID: uid, Installation: fake.DefaultInstallation})
		}
		gone := instance.Ref{Provider: "fake", ID: fake.ID("gone"), UID: "gone"}
		for i := range 3 {
			got, err := activitytest.Run[instance.Observation](t, fx.acts.GetInstance, gone)
			require.NoError(t, err)
			require.Equal(t, instance.Observation{Gone: true, Unlisted: i < listings}, got)
		}
		require.Equal(t, listings, fx.backend.Calls(providers.OpList))
	}
}

func TestGetInstance_DeletesInALargeFleetShareAListing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		backend := activitytest.Backend(150)
		acts := activitytest.Instances(backend, func() {})
		get := func(uid string) instance.Observation {
			ref := instance.Ref{Provider: "fake", ID: fake.ID("p0"), UID: uid, Deleting: true}
			got, err := activitytest.Run[instance.Observation](t, acts.GetInstance, ref)
			assert.NoError(t, err)
			return got
		}
		backend.Before(providers.OpGet, fake.Failing(providers.ErrNotFound))
		get("first") // starts the cooldown

		var wg sync.WaitGroup
		for range 9 {
			wg.Go(func() { assert.Equal(t, instance.Observation{Gone: true, Unlisted: true}, get("gone")) })
		}
		require.Equal(t, instance.Observation{Gone: true, StillListed: true}, get("uid-0"), "a false NotFound")
		wg.Wait()
		require.Equal(t, 2, backend.Calls(providers.OpList))
	})
}
