package gcpfaults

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
	fault   gcefake.Fault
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
		{name: "rate limit (403)", percent: 2, fault: gcefake.Fault{Answer: captured("get-403-rateLimit-per-minute")}},
		{name: "rate limit (429)", percent: 2, fault: gcefake.Fault{Answer: captured("get-429")}},
		{name: "delay", percent: 5, fault: gcefake.Fault{Delay: time.Second}},
		{name: "dropped connection", percent: 2, fault: gcefake.Fault{Drop: true}},
		{name: "lost insert response", percent: 5, fault: gcefake.Fault{
			Method: "instances.insert", After: true, Drop: true,
		}},
		{name: "lost delete response", percent: 5, fault: gcefake.Fault{
			Method: "instances.delete", After: true, Answer: captured("get-502-html"),
		}},
		{name: "false 404", percent: 3, fault: gcefake.Fault{
			Method: "instances.get", Answer: captured("get-404-instance"),
		}},
		{name: "HTML 404", percent: 2, fault: gcefake.Fault{Answer: captured("get-404-html")}},
		{name: "server error", percent: 2, fault: gcefake.Fault{Answer: captured("get-500")}},
	}
}

// injector injects faults and counts them.
type injector struct {
	mu     sync.Mutex
	random *rand.Rand
	counts map[string]int
}

func newInjector(seed uint64) *injector {
	random := rand.New(rand.NewPCG(seed, 1)) //nolint:gosec // runs must be reproducible
	return &injector{counts: map[string]int{}, random: random}
}

// sampler returns a predicate that selects and counts k.percent of the calls.
func (inj *injector) sampler(k faultKind) func(gcefake.Call) bool {
	return func(gcefake.Call) bool {
		inj.mu.Lock()
		defer inj.mu.Unlock()
		hit := inj.random.IntN(100) < k.percent
		if hit {
			inj.counts[k.name]++
		}
		return hit
	}
}

func (inj *injector) install(s *gcefake.Server) {
	for _, k := range faultKinds() {
		if k.late != "" {
			s.FailLate(gcefake.Late{When: inj.sampler(k), Failure: gcefake.Failed(k.late, "", "", "")})
			continue
		}
		k.fault.When = inj.sampler(k)
		s.Inject(k.fault)
	}
}

// missing returns the faults that were never injected.
func (inj *injector) missing() (names []string) {
	inj.mu.Lock()
	defer inj.mu.Unlock()
	for _, k := range faultKinds() {
		if inj.counts[k.name] == 0 {
			names = append(names, k.name)
		}
	}
	return names
}

func (inj *injector) String() string {
	inj.mu.Lock()
	defer inj.mu.Unlock()
	var lines []string
	for name, n := range inj.counts {
		lines = append(lines, fmt.Sprintf("%d × %s", n, name))
	}
	slices.Sort(lines)
	return strings.Join(lines, ", ")
}
