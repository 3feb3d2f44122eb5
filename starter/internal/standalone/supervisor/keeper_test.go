package supervisor

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

type fakeService struct {
	mu       sync.Mutex
	exited   chan struct{}
	hangs    bool
	warmUp   time.Duration // after an exit, checks fail for this long
	startErr error
	starts   []time.Duration // since the previous exit
	exitedAt time.Time
	lines    []string
}

func (s *fakeService) change(f func()) {
	s.mu.Lock()
	f()
	s.mu.Unlock()
}

func (s *fakeService) Start(context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.startErr == nil {
		s.exited = make(chan struct{})
		s.hangs = false
		s.starts = append(s.starts, time.Since(s.exitedAt))
	}
	return s.startErr
}

func (s *fakeService) Exited() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.exited
}

func (*fakeService) ExitReason() string { return "crashed" }

func (s *fakeService) Check(ctx context.Context) error {
	var hangs, warmsUp bool
	s.change(func() {
		hangs = s.hangs
		warmsUp = time.Since(s.exitedAt) < s.warmUp
	})
	if warmsUp {
		return errors.New("connection refused")
	}
	if hangs {
		<-ctx.Done()
		return errors.New("no answer")
	}
	return nil
}

func (s *fakeService) Kill() {
	s.change(func() {
		s.exitedAt = time.Now()
		close(s.exited)
	})
}

func withKeeper(t *testing.T, test func(*testing.T, *keeper, *fakeService)) {
	synctest.Test(t, func(t *testing.T) {
		s := &fakeService{exited: make(chan struct{})}
		k := newKeeper("it", s, func(format string, args ...any) {
			s.change(func() { s.lines = append(s.lines, fmt.Sprintf(format, args...)) })
		})
		go k.Run(t.Context())
		test(t, k, s)
	})
}

func advance(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func TestKeeper_BacksOffUntilAProcessIsStable(t *testing.T) {
	withKeeper(t, func(t *testing.T, _ *keeper, s *fakeService) {
		for _, lifetime := range []time.Duration{20, 20, 20, 20, 20, 20, 20, 100, 20} {
			s.Kill()
			advance(lifetime * time.Second)
		}
		require.Equal(t, "[250ms 500ms 1s 2s 4s 8s 15s 15s 250ms]", fmt.Sprint(s.starts))
		require.Equal(t, []string{"warning: it crashed; restarting it in 250ms", "it is running again"}, s.lines[:2])
	})
}

func TestKeeper_KillsOnlyAProcessThatStaysStuck(t *testing.T) {
	withKeeper(t, func(t *testing.T, _ *keeper, s *fakeService) {
		for range 5 {
			s.change(func() { s.hangs = true })
			advance(40 * time.Second)
			s.change(func() { s.hangs = false })
			advance(20 * time.Second)
		}
		require.Empty(t, s.lines)

		s.change(func() { s.hangs = true })
		advance(70 * time.Second)
		require.Equal(t, []string{"warning: it is stuck (no answer); restarting it in 250ms", "it is running again"}, s.lines)
	})
}

func TestKeeper_WaitsForASlowStartButNotForever(t *testing.T) {
	for warmUp, starts := range map[time.Duration]int{50 * time.Second: 1, time.Hour: 2} {
		withKeeper(t, func(t *testing.T, _ *keeper, s *fakeService) {
			s.change(func() { s.warmUp = warmUp })
			s.Kill()
			advance(90 * time.Second)
			require.Len(t, s.starts, starts, warmUp)
		})
	}
}

func TestKeeper_NoticesAnExitDuringACheck(t *testing.T) {
	withKeeper(t, func(t *testing.T, _ *keeper, s *fakeService) {
		s.change(func() { s.hangs = true })
		advance(checkInterval + time.Second)
		s.Kill()
		advance(time.Minute)
		require.Equal(t, []time.Duration{minStartDelay}, s.starts)
	})
}

func TestKeeper_AcceptsAProcessFromAJobWhileStartsFail(t *testing.T) {
	withKeeper(t, func(t *testing.T, k *keeper, s *fakeService) {
		s.change(func() { s.startErr = errors.New("no such file") })
		s.Kill()
		advance(time.Minute)
		require.Contains(t, s.lines, "warning: it cannot be started (no such file); restarting it in 15s")

		require.NoError(t, k.Do(t.Context(), func() error {
			s.change(func() { s.startErr = nil })
			return s.Start(t.Context())
		}))
		advance(time.Minute)
		require.Len(t, s.starts, 1)
	})
}

func TestKeeper_RemembersFailuresForAnHour(t *testing.T) {
	withKeeper(t, func(t *testing.T, k *keeper, s *fakeService) {
		require.Zero(t, k.History())
		s.change(func() { s.warmUp = 10 * time.Second })
		crashed := time.Now()
		s.Kill()
		advance(5 * time.Second)
		require.Equal(t, History{DownSince: crashed, Failures: []time.Time{crashed}, Latest: "crashed"}, k.History())
		advance(59 * time.Minute)
		require.Equal(t, History{Failures: []time.Time{crashed}, Latest: "crashed"}, k.History())
		advance(time.Minute)
		require.Empty(t, k.History().Failures)
	})
}
