package planner

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

var seeds = flag.Uint64("seeds", 100, "how many random histories to simulate")

// recoveryTime bounds every recovery. An entry's backoff and the spending guard may each take an
// hour, and a dead provider's members may have to fail once more.
const recoveryTime = 4 * time.Hour

func TestSimulation_KeepsTheRulesUnderRandomFaults(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: runs many seeded scenarios")
	}
	t.Parallel()
	for seed := range *seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			Simulate(t, seed, Next)
		})
	}
}

// Simulate runs a random Pool through random faults and edits. It then repairs one entry, which must
// fill the Pool whatever the others do, and then all, which must leave nothing but the wanted members.
func Simulate(t require.TestingT, seed uint64, next NextFunc) {
	random := rand.New(rand.NewPCG(seed, 0))
	s := newSimulator(t, randomSpec(random))
	s.next = next
	s.run(step << random.IntN(7))
	for range 20 {
		disturb(s, random)
		s.run(step << random.IntN(9))
	}

	unlimited := slices.DeleteFunc(s.spec.Entries(), func(e v1.SpreadEntry) bool { return e.Max > 0 })
	healOurs(s)
	heal(s, pick(random, unlimited...).Provider)
	s.run(step)
	s.runUntil(recoveryTime, func() bool { return s.ready() >= s.spec.Size() })

	heal(s, "a", "b", "c")
	s.runUntil(3*recoveryTime, s.atRest)
	s.requireComplete()
	requireBalanced(s)
	creates := len(s.creates)
	s.continueAsNew()
	s.run(step)
	require.Len(t, s.creates, creates)
	s.requireComplete()
}

// atRest reports whether the Pool has only its replicas, all ready, and waits for nothing.
func (s *simulator) atRest() bool {
	return s.plan.WakeAt.IsZero() && len(s.proxies) == s.spec.Size() && s.ready() == s.spec.Size()
}

func pick[T any](random *rand.Rand, options ...T) T { return options[random.IntN(len(options))] }

func randomSpec(random *rand.Rand) v1.PoolSpec {
	spec := poolSpec(random.IntN(13))
	spec.Spread = randomSpread(random)
	spec.Rotation.MaxAge = pick[v1.Duration](random, "", "", "5m", "1h")
	spec.MaxCreatesPerHour = pick(random, 0, 0, 15)
	spec.Rollout = pick(random, v1.Rollout{}, v1.Rollout{}, noSurge, v1.Rollout{MaxSurge: "1"},
		v1.Rollout{MaxSurge: "100%", MaxUnavailable: "50%"}, v1.Rollout{MaxSurge: "0%", MaxUnavailable: "30%"})
	spec.Rollout.MinReady = pick[v1.Duration](random, "", "", "2m")
	return spec
}

// randomSpread leaves one entry without a max, so that any size fits. Its last entry is never a standby.
func randomSpread(random *rand.Rand) (spread []v1.SpreadEntry) {
	providers := random.Perm(3)[:random.IntN(4)]
	for i, n := range providers {
		e := v1.SpreadEntry{Provider: string(rune('a' + n)), Weight: random.IntN(4)}
		e.Standby = i == 0 && len(providers) > 1 && random.IntN(3) == 0
		if i > 0 {
			e.Max = pick(random, 0, 0, 1, 4)
		}
		spread = append(spread, e)
	}
	return spread
}

func disturb(s *simulator, random *rand.Rand) {
	provider, member, on := pick(random, "a", "b", "c"), &simProxy{}, random.IntN(3) > 0
	if len(s.proxies) > 0 {
		member = s.proxies[pick(random, s.names()...)]
	}
	briefly := func(fault *bool) {
		*fault = true
		s.run(pick(random, time.Minute, 30*time.Minute))
		*fault = false
	}
	pick(random,
		func() { s.scale(random.IntN(13)) },
		func() { s.setPort(pick(random, 3128, 8080, brokenPort, dyingPort)) },
		func() { s.edit(func(spec *v1.PoolSpec) { spec.Spread = randomSpread(random) }) },
		func() {
			s.edit(func(spec *v1.PoolSpec) { spec.Template.Labels = map[string]string{"n": strconv.Itoa(random.IntN(3))} })
		},
		func() { s.setSecret(pick(random, "one", "two"), pick(random, "", "", "unreadable")) },
		func() { s.quota[provider] = random.IntN(6) },
		func() { s.blocked[provider] = pick(random, "", v1.ReasonPermanentError, v1.ReasonTransientError) },
		func() { s.lose(provider, on) },
		func() { s.dead[provider] = on },
		func() { s.undeletable[provider] = on },
		func() { briefly(&s.offline) },
		func() { briefly(&s.targetDown) },
		func() { s.targetDown = on }, // for the next faults to strike
		func() { briefly(&s.listingDown) },
		func() { s.boot = step << random.IntN(6) },
		func() { member.crashed = true },
		func() { member.Status.Held = true },
		func() { briefly(&member.hung) },
		func() { // a stalled rollout, for the next faults to strike
			s.setPort(brokenPort)
			s.run(v1.DefaultFirstHealthy + 2*time.Minute)
		},
		func() { s.banned[member.Status.IP] = true },
		func() {
			s.edit(func(spec *v1.PoolSpec) { spec.Rotation.MaxBans = random.IntN(3) })
			s.ban(pick(random, "a.example", "b.example"), member)
		},
		func() { briefly(&s.bansDown) },
		func() { s.reportAll(pick(random, v1.ReportSlow, v1.ReportBanned)) },
		func() { delete(s.proxies, member.Metadata.Name) },
		member.preempt, s.rotate, s.restart, s.continueAsNew,
	)()
}

// healOurs ends the rotation, and the faults that no provider causes.
func healOurs(s *simulator) {
	s.targetDown = false
	s.setSecret(s.secret, "")
	s.edit(func(spec *v1.PoolSpec) { spec.Template.Spec.Port, spec.Rotation = 3128, v1.Rotation{} })
	for _, p := range s.proxies {
		p.Status.Held = false
	}
}

// heal ends the faults of providers. Crashed proxies stay so.
func heal(s *simulator, providers ...string) {
	for _, provider := range providers {
		delete(s.quota, provider)
		s.lose(provider, false)
		s.undeletable[provider] = false
	}
	s.run(2 * time.Minute)
}

// requireBalanced requires that no entry is above its max, and that moving a member would not
// bring two entries closer to their weights.
func requireBalanced(s *simulator) {
	t := s.t
	ready, entries := s.readyOn(), s.spec.Entries()
	for provider := range ready {
		require.True(t, slices.ContainsFunc(entries, func(e v1.SpreadEntry) bool { return e.Provider == provider }))
	}
	for _, from := range entries {
		require.True(t, from.Max == 0 || ready[from.Provider] <= from.Max, "%v in %+v", ready, entries)
		for _, to := range entries {
			if !to.Standby && (to.Max == 0 || ready[to.Provider] < to.Max) {
				require.False(t, from.Standby && ready[from.Provider] > 0, "%v in %+v", ready, entries)
				require.LessOrEqual(t, (float64(ready[from.Provider])-0.5)/float64(from.Weight),
					(float64(ready[to.Provider])+0.5)/float64(to.Weight), "%v in %+v", ready, entries)
			}
		}
	}
}
