package scale

import (
	"context"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/testsuite/harness/poll"
)

// freshAge is the refresh interval of a view without clients, in seconds.
const freshAge = 5

// viewAge returns the age of a process's view in seconds. It fails if the view has not loaded.
func (p process) viewAge(ctx context.Context) (float64, error) {
	name := "egressfleet_gateway_view_age_seconds" // 0 until it has loaded
	if p.role == roleAPI {
		name = "egressfleet_discovery_snapshot_age_seconds" // +Inf until then
	}
	values, err := p.Metrics(ctx, name)
	if err != nil {
		return 0, err
	}
	if values[0] == 0 || math.IsInf(values[0], 0) {
		return 0, fmt.Errorf("%s has no view", p.Name)
	}
	return values[0], nil
}

func (fx *fixture) awaitViews(ctx context.Context) error {
	for _, p := range fx.views() {
		err := poll.Until(ctx, waitTimeout, pollInterval, func(ctx context.Context) error {
			age, err := p.viewAge(ctx)
			if age > freshAge {
				return fmt.Errorf("the view of %s is %.0f s old", p.Name, age)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// oldestViewDuring returns the greatest age of any view, sampled every pollInterval while do runs.
func (fx *fixture) oldestViewDuring(ctx context.Context, do func(context.Context) error) (oldest float64, _ error) {
	var mu sync.Mutex
	err := fx.repeatDuring(ctx, do, func(p process) func(context.Context) error {
		return func(ctx context.Context) error {
			_ = sleep.For(ctx, pollInterval)
			age, err := p.viewAge(ctx)
			mu.Lock()
			defer mu.Unlock()
			oldest = max(oldest, age)
			return err
		}
	})
	return oldest, err
}

// failedRefreshes prints and counts the warnings so far. A failed refresh makes a view stale at any age.
func (fx *fixture) failedRefreshes() (n int, _ error) {
	for _, p := range fx.views() {
		log, err := os.ReadFile(filepath.Join(fx.dir, p.Name+".log"))
		if err != nil {
			return 0, err
		}
		for line := range strings.Lines(string(log)) {
			if strings.Contains(line, "cannot refresh the p") { // proxy list or pool list
				fmt.Fprintf(os.Stderr, "%s: %s", p.Name, line)
				n++
			}
		}
	}
	return n, nil
}
