package realserver

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

func TestPrepare_IsCancelledByDelete(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.throttle = 100 * time.Millisecond // cancellation arrives with a heartbeat
	fx.backend.Unprepare("image debian-12 on host-a")
	started, done := make(chan struct{}), make(chan struct{})
	fx.backend.Before(providers.OpPrepare, func(ctx context.Context) error {
		close(started)
		defer close(done)
		<-ctx.Done()
		return ctx.Err()
	})
	fx.startWorker()
	fx.apply("make", spec)
	<-started
	require.Eventually(t, func() bool {
		cond, _ := fx.get().Status.Condition(v1.ConditionProvisioned)
		return cond.Message == "image debian-12 on host-a is being fetched; the instance is created once it is there"
	}, waitFor, tick)
	fx.deleteAndVerify()
	<-done
	require.Zero(t, fx.backend.Calls(providers.OpDelete), "no instance was created")
}

func TestPrepare_IsFollowedByCreate(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.backend.Unprepare("image debian-12 on host-a")
	fx.startRunning()
	require.Equal(t, 2, fx.backend.Calls(providers.OpCreate))
	require.Equal(t, 1, fx.backend.Calls(providers.OpPrepare))
	fx.deleteAndVerify()
}

func TestPrepare_BlocksOnPermanentError(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.backend.Unprepare("image debian-12 on host-a")
	fx.backend.Before(providers.OpPrepare, fake.FailingWith(providers.ErrPermanent, "the checksum differs"))
	fx.startWorker()
	fx.apply("apply", spec)
	require.Contains(t, fx.awaitState(v1.PhaseBlocked, v1.ReasonPermanentError).Message, "the checksum differs")
	require.Empty(t, fx.backend.Instances())

	fx.backend.Heal()
	fx.update(proxy.UpdateRetry, proxy.ReasonInput{})
	fx.awaitRunning()
	fx.deleteAndVerify()
}
