package firewall

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/rivals"
	"github.com/egressfleet/egressfleet/providers/shared/sourceranges/rangecheck"
)

// sharedFirewall is one firewall that several workers manage.
type sharedFirewall struct {
	mu       sync.Mutex
	admitted []string
}

func (s *sharedFirewall) sync(ranges *providers.SourceRanges) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	ranges.Saw("shared", s.admitted)
	current, err := ranges.Current()
	if err != nil {
		return err
	}
	s.admitted = nil
	for _, prefix := range current {
		s.admitted = append(s.admitted, prefix.String())
	}
	ranges.Saw("shared", s.admitted)
	return nil
}

func (s *sharedFirewall) admits() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.admitted)
}

// worker has the providers "shared" and "unused" with auto, and "fixed" without. All workers have one host name.
type worker struct {
	*fixture
	stop context.CancelFunc
}

func newWorker(t *testing.T, firewall *sharedFirewall, address string) *worker {
	t.Helper()
	w := &worker{fixture: newFixture(t, address)}
	w.add("shared", "auto").shared = firewall
	w.add("unused", "auto")
	w.add("fixed", "0.0.0.0/0")
	return w
}

// run starts the worker and lets some time pass, so that no two workers act at the same instant.
func (w *worker) run() *worker {
	ctx, stop := context.WithCancel(w.Context())
	w.stop = stop
	go w.keeper.Run(ctx, w.fixture)
	advance(20 * time.Second)
	return w
}

func (w *worker) check(provider string) providers.TargetStatus {
	w.Helper()
	targets := Check{
		Keeper: w.keeper, Providers: w.fixture,
		Proxies:     func(context.Context, string) ([]*v1.Proxy, error) { return nil, nil },
		WorkerHosts: func(context.Context) ([]string, error) { return []string{"host"}, nil },
	}.Targets(w.Context(), provider)
	require.Len(w, targets, 1)
	return targets[0]
}

// requireAlways checks the provider "shared" on each worker for half an hour.
func requireAlways(t *testing.T, reason string, workers ...*worker) {
	t.Helper()
	for range 180 {
		for _, w := range workers {
			require.Equal(t, reason, w.check("shared").Reason)
		}
		advance(10 * time.Second)
	}
}

func startFight(t *testing.T, firewall *sharedFirewall) (first, second *worker) {
	t.Helper()
	first = newWorker(t, firewall, home).run()
	advance(time.Hour)
	second = newWorker(t, firewall, moved).run()
	advance(2 * compareInterval)
	require.Equal(t, rangecheck.ReasonSeveralMachines, first.check("shared").Reason)
	return first, second
}

func TestCheck_ReportsAFightOnEveryWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		firewall := new(sharedFirewall)
		first, second := startFight(t, firewall)
		requireAlways(t, rangecheck.ReasonSeveralMachines, first, second)

		target := second.check("unused")
		require.False(t, target.Ready)
		require.Contains(t, target.Message, home+" and "+moved)
		require.Contains(t, target.Message, "sourceRanges with CIDRs")
		require.True(t, second.check("fixed").Ready)
		require.Len(t, firewall.admits(), 1, "an opponent is not admitted")
	})
}

func TestCheck_StopsReportingAFightOnceItsCauseIsGone(t *testing.T) {
	for name, end := range map[string]func(first, second *worker){
		"the other worker stops":      func(_, second *worker) { second.stop() },
		"both get one public address": func(_, second *worker) { second.answer(home) },
		"CIDRs replace auto": func(first, second *worker) {
			for _, w := range []*worker{first, second} {
				w.add("shared", home+"/32", moved+"/32")
				w.reloaded("shared")
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				first, second := startFight(t, new(sharedFirewall))
				end(first, second)
				advance(round + compareInterval + rivals.FightMemory)
				requireAlways(t, rangecheck.ReasonAdmitted, first, second)
			})
		})
	}
}

func TestCheck_ReportsNoFightForOneAddressAtATime(t *testing.T) {
	// Each change returns the workers that run after it.
	for name, change := range map[string]func(old, next *worker) []*worker{
		"the address changes": func(old, _ *worker) []*worker {
			old.answer(moved)
			return []*worker{old}
		},
		"a restart at another address": func(old, next *worker) []*worker {
			old.stop()
			return []*worker{next.run()}
		},
		"a rolling restart, in which the old worker writes once more": func(old, next *worker) []*worker {
			next.run()
			advance(compareInterval / 2)
			old.stop()
			return []*worker{next}
		},
		"two workers behind one address, which changes": func(old, next *worker) []*worker {
			next.answer(home)
			next.run()
			old.answer(moved)
			next.answer(moved)
			return []*worker{old, next}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				firewall := new(sharedFirewall)
				old := newWorker(t, firewall, home).run()
				advance(time.Hour)
				running := change(old, newWorker(t, firewall, moved))
				requireAlways(t, rangecheck.ReasonAdmitted, running...)
				require.Equal(t, []string{moved + "/32"}, firewall.admits())
			})
		})
	}
}

func TestKeeper_OfAFolderAdmitsARivalInsteadOfReportingAFight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		firewall := new(sharedFirewall)
		folder := newWorker(t, firewall, home)
		folder.keeper.AdmitRivals()
		folder.run()
		newWorker(t, firewall, moved).run().stop()
		advance(secondPassDelay)
		requireAlways(t, rangecheck.ReasonAdmitted, folder)
		require.Equal(t, []string{home + "/32", moved + "/32"}, firewall.admits())
		require.Equal(t, v1.ProblemSecondCopy, folder.keeper.Problems()[0].Kind)
	})
}
