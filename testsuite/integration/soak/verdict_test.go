package soak

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// minJudgedRounds gives each third of a soak two rounds, so that one unlucky round does not decide the verdict.
const minJudgedRounds = 6

// soakGauge is a quantity that must level off.
type soakGauge struct {
	name      string
	tolerance int64 // how far its low-water mark may rise
}

// soakSample has the value of each gauge after one round, by name.
type soakSample map[string]int64

// findLeaks describes each gauge whose lowest value in the last third of the rounds exceeds its lowest value in the
// middle third by more than its tolerance. The first third is left out, because caches fill in it.
//
// Work that happens to be under way can only add to a value, while a leak also raises the lowest one.
func findLeaks(gauges []soakGauge, rounds []soakSample) (leaks []string, err error) {
	if len(rounds) < minJudgedRounds {
		return nil, fmt.Errorf("%d rounds are too few for a verdict; run at least %d", len(rounds), minJudgedRounds)
	}
	third := len(rounds) / 3
	lateStart := len(rounds) - third
	middleStart := lateStart - third
	for _, gauge := range gauges {
		var values []int64
		for i, sample := range rounds {
			value, measured := sample[gauge.name]
			if !measured {
				return nil, fmt.Errorf("round %d has no value for %s", i+1, gauge.name)
			}
			values = append(values, value)
		}
		middle := slices.Min(values[middleStart:lateStart])
		late := slices.Min(values[lateStart:])
		if late-middle > gauge.tolerance {
			leak := fmt.Sprintf("%s rose from %d to %d, by more than %d", gauge.name, middle, late, gauge.tolerance)
			leaks = append(leaks, leak)
		}
	}
	return leaks, nil
}

func samplesOf(name string, values ...int64) (rounds []soakSample) {
	for _, value := range values {
		rounds = append(rounds, soakSample{name: value})
	}
	return rounds
}

func TestFindLeaks_ComparesLowWaterMarks(t *testing.T) {
	t.Parallel()
	gauges := []soakGauge{{name: "heap", tolerance: 10}}
	for _, c := range []struct {
		name   string
		values []int64
		leak   string
	}{
		{"level", []int64{100, 100, 100, 100, 100, 100}, ""},
		{"a cache fills early", []int64{10, 60, 100, 100, 100, 100}, ""},
		{"falling", []int64{200, 180, 160, 140, 120, 100}, ""},
		{"a spike in the last round", []int64{100, 100, 100, 100, 100, 900}, ""},
		{"a sawtooth", []int64{100, 150, 100, 150, 150, 100}, ""},
		{"a rise of just the tolerance", []int64{100, 100, 100, 105, 110, 115}, ""},
		{"a steady leak", []int64{100, 106, 112, 118, 124, 130}, "from 112 to 124"},
		{"a leak behind an early peak", []int64{900, 900, 112, 118, 124, 130}, "from 112 to 124"},
		{"a leak behind a spike", []int64{100, 106, 112, 900, 124, 130}, "from 112 to 124"},
		{"a leak that starts late", []int64{100, 100, 100, 100, 120, 140}, "from 100 to 120"},
		{"a leak in seven rounds", []int64{0, 0, 0, 100, 106, 112, 118}, "from 100 to 112"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			leaks, err := findLeaks(gauges, samplesOf("heap", c.values...))
			require.NoError(t, err)
			if c.leak == "" {
				require.Empty(t, leaks)
				return
			}
			require.Equal(t, []string{"heap rose " + c.leak + ", by more than 10"}, leaks)
		})
	}
}

func TestFindLeaks_NamesOnlyThePlantedLeakInNoise(t *testing.T) {
	t.Parallel()
	const tolerance = 100
	gauges := []soakGauge{{"level", tolerance}, {"leaking", tolerance}}
	random := rand.New(rand.NewPCG(1, 2))
	for range 1000 {
		var rounds []soakSample
		for round := range int64(minJudgedRounds) {
			rounds = append(rounds, soakSample{
				"level":   random.Int64N(tolerance),
				"leaking": random.Int64N(tolerance) + round*tolerance,
			})
		}
		leaks, err := findLeaks(gauges, rounds)
		require.NoError(t, err)
		require.Len(t, leaks, 1, "%v", rounds)
		require.Contains(t, leaks[0], "leaking rose")
	}
}

func TestFindLeaks_RefusesIncompleteSamples(t *testing.T) {
	t.Parallel()
	gauges := []soakGauge{{name: "heap"}}
	_, err := findLeaks(gauges, samplesOf("heap", 1, 1, 1, 1, 1))
	require.ErrorContains(t, err, "5 rounds are too few")
	_, err = findLeaks(gauges, samplesOf("other", 1, 1, 1, 1, 1, 1))
	require.ErrorContains(t, err, "round 1 has no value for heap")
}
