//go:build tools

package nights

import (
	"encoding/json"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/testsuite/harness/slowcloud"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

const (
	// longestListingGap is the two minutes between the listings of a run, and one more for a listing that is retried.
	longestListingGap = 3 * time.Minute
	// roundingError allows for hourly prices that a cloud has rounded, and for times that lack fractions.
	roundingError = 0.02
)

// checkCost compares the summary with the cloud's invoice, within the error that docs/reference/run.md states: a VM
// that no listing has shown is missed, and a deleted one counts until the next listing or the end of the run.
//
// The test cannot see the listings. But one must have shown each VM that was created before listedBy, and still existed
// when the command began. In most nights that is every VM.
func (f *fixture) checkCost(listedBy time.Time, mayBeUnlisted bool) {
	t := f.T
	var summary struct {
		EndedAt time.Time
		Cost    struct {
			Total, Traffic map[string]float64
			Instances      int
			Unlisted       bool
		}
	}
	require.NoError(t, json.Unmarshal([]byte(f.Read("summary.json")), &summary))
	if !mayBeUnlisted {
		require.False(t, summary.Cost.Unlisted)
	}

	invoice := f.cloud.Invoice()
	began := f.began()
	var fewest int
	var billed, least, most float64
	for _, vm := range invoice {
		require.NotZero(t, vm.Ended)
		require.Positive(t, vm.Hourly)
		billed += vm.AmountUntil(vm.Ended)

		hasLasted := vm.Ended.After(began)
		if hasLasted && vm.Created.Before(listedBy) && !summary.Cost.Unlisted {
			fewest++
			least += vm.AmountUntil(vm.Ended)
		}
		countsUntil := summary.EndedAt
		if vm.Ended.Before(listedBy) {
			countsUntil = timing.Earliest(countsUntil, vm.Ended.Add(longestListingGap))
		}
		most += vm.AmountUntil(countsUntil.Add(time.Second)) // its creation time may lack the fraction
	}

	currency := invoice[0].Currency
	shown := summary.Cost.Total[currency] - summary.Cost.Traffic[currency]
	t.Logf("the invoice has %d VMs for %.6f %s, and the summary %d for %.6f; at least %d and %.6f to %.6f are allowed",
		len(invoice), billed, currency, summary.Cost.Instances, shown, fewest, least, most)
	assert.GreaterOrEqual(t, summary.Cost.Instances, fewest)
	assert.LessOrEqual(t, summary.Cost.Instances, len(invoice))
	assert.GreaterOrEqual(t, shown, least*(1-roundingError))
	assert.LessOrEqual(t, shown, most*(1+roundingError))
}

// began returns the time at which the run's command has started.
func (f *fixture) began() time.Time {
	info, err := os.Stat(f.Path("began"))
	require.NoError(f.T, err)
	return info.ModTime()
}

// firstExit returns the time at which the first proxy has begun to listen. The run lists its VMs soon afterwards.
func (f *fixture) firstExit() (first time.Time) {
	for _, b := range f.cloud.Boots() {
		first = timing.Earliest(first, b.Listening)
	}
	return first
}

// On gcp, the replacement has the ID of the preempted VM.
func TestRun_CountsAPreemptedVMAndItsReplacement(t *testing.T) {
	t.Parallel()
	for _, providerType := range []string{"aws", "gcp"} {
		t.Run(providerType, func(t *testing.T) {
			t.Parallel()
			takeTurn(t)
			f := newFixture(t, providerType, slowcloud.Profile{}, 1, 5)
			script := `touch began; until [ -e done ]; do curl -fsm 20 "$0/page/1" >/dev/null; sleep 1; done`
			run := f.start("run", "--no-proxy", "", "--summary", "summary.json", "--", "sh", "-c", script, f.site.Secure.URL)
			f.await(run, func() bool { return f.site.VisitCount() >= 10 })
			require.Len(t, f.cloud.Boots(), 1)

			preempted := f.cloud.Boots()[0].Address
			f.cloud.Preempt()
			isReplacement := func(v testsite.Visit) bool { return v.Exit() != preempted }
			f.await(run, func() bool { return slices.ContainsFunc(f.site.Visits(), isReplacement) })
			replacedBy := time.Now()
			f.Write("done", "")

			require.Zero(t, f.exitCode(run))
			require.Len(t, f.cloud.Invoice(), 2)
			f.checkCost(replacedBy, false)
		})
	}
}
