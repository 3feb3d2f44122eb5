package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/gcefake"
)

// faultKind is a fault and the percentage of matching calls that it affects.
type faultKind struct {
	name    string
	percent int
	failure gcefake.Fault
	late    string // name of the captured failure that ends the operation, if asynchronous
}

// faultKinds lists the per-call faults. None is Permanent, because that would block a proxy
// until an operator intervenes.
func faultKinds() []faultKind {
	captured := func(name string) gcefake.Answer { return gcefake.Captured(name) }
	return []faultKind{
		{name: "late quota error", percent: 4, late: "op-quota"},
		{name: "late stockout", percent: 6, late: "op-stockout"},
		{name: "late internal error", percent: 3, late: "op-internal"},
		{name: "rate limit (403)", percent: 2, failure: gcefake.Fault{Answer: captured("get-403-rateLimit-per-minute")}},
		{name: "rate limit (429)", percent: 2, failure: gcefake.Fault{Answer: captured("get-429")}},
		{name: "delay", percent: 5, failure: gcefake.Fault{Delay: time.Second}},
		{name: "dropped connection", percent: 2, failure: gcefake.Fault{Drop: true}},
		{name: "lost insert response", percent: 5, failure: gcefake.Fault{
			Method: "instances.insert", After: true, Drop: true,
		}},
		{name: "lost delete response", percent: 5, failure: gcefake.Fault{
			Method: "instances.delete", After: true, Answer: captured("get-502-html"),
		}},
		{name: "false 404", percent: 3, failure: gcefake.Fault{
			Method: "instances.get", Answer: captured("get-404-instance"),
		}},
		{name: "HTML 404", percent: 2, failure: gcefake.Fault{Answer: captured("get-404-html")}},
		{name: "server error", percent: 2, failure: gcefake.Fault{Answer: captured("get-500")}},
	}
}

// injector injects faults and counts them.
type injector struct {
	mu     sync.Mutex
	random *rand.Rand
	counts map[string]int
}

func newInjector(seed uint64) *injector {
	random := rand.New(rand.NewPCG(seed, 1)) //nolint:gosec // it has to be the same again
	return &injector{counts: map[string]int{}, random: random}
}

// sampler returns a predicate that selects and counts k.percent of the calls.
func (t *injector) sampler(k faultKind) func(gcefake.Call) bool {
	return func(gcefake.Call) bool {
		t.mu.Lock()
		defer t.mu.Unlock()
		hit := t.random.IntN(100) < k.percent
		if hit {
			t.counts[k.name]++
		}
		return hit
	}
}

func (t *injector) install(s *gcefake.Server) {
	for _, k := range faultKinds() {
		if k.late != "" {
			s.FailLate(gcefake.Late{When: t.sampler(k), Failure: gcefake.Failed(k.late, "", "", "")})
			continue
		}
		k.failure.When = t.sampler(k)
		s.Inject(k.failure)
	}
}

// missing returns the faults that were never injected.
func (t *injector) missing() (names []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, k := range faultKinds() {
		if t.counts[k.name] == 0 {
			names = append(names, k.name)
		}
	}
	return names
}

func (t *injector) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	var lines []string
	for name, n := range t.counts {
		lines = append(lines, fmt.Sprintf("%d × %s", n, name))
	}
	slices.Sort(lines)
	return strings.Join(lines, ", ")
}
