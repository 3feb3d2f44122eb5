package main

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

const testUID = "uid-a"

func testExpectation() expectation {
	return expectation{Name: "a", Exists: true, Spec: v1.ProxySpec{
		Provider: providerName, Port: 3128, Placement: v1.Placement{Zone: zones[0]}, CloudInit: v1.CloudInit{Inline: "one"},
	}}
}

func testInstance(id, uid string) instanceRecord {
	spec := testExpectation().Spec
	raw, _ := json.Marshal(specMark{spec.Placement, spec.Port, v1.Digest(spec.CloudInit.Bytes()), "v1:h"})
	return instanceRecord{ID: id, UID: uid, SpecMark: string(raw)}
}

// validObservations describes one proxy that was created and replaced correctly.
func validObservations() observations {
	p := v1.Proxy{Metadata: v1.Metadata{Name: "a", UID: testUID, Generation: 2}, Spec: testExpectation().Spec}
	p.Status = v1.ProxyStatus{Phase: v1.PhaseRunning, ProviderID: "zone-a/a-2", SpecHash: "v1:h", ObservedGeneration: 2}
	first, second := testInstance("zone-b/a-1", testUID), testInstance("zone-a/a-2", testUID)
	return observations{
		Expected: []expectation{testExpectation()}, Proxies: map[string]v1.Proxy{"a": p}, Instances: []instanceRecord{second},
		Log: []event{{first, false}, {first, true}, {second, false}},
	}
}

func TestEvaluate_CountsViolations(t *testing.T) {
	t.Parallel()
	failed := instanceRecord{ID: "zone-a/a-1", UID: testUID, Failed: true}
	editProxy := func(e *observations, change func(*v1.Proxy)) {
		p := e.Proxies["a"]
		change(&p)
		e.Proxies["a"] = p
	}
	for name, c := range map[string]struct {
		change                  func(*observations)
		duplicates, leaks, lost int
	}{
		"no violations": {func(*observations) {}, 0, 0, 0},
		"non-idempotent create": {func(e *observations) {
			e.Log = append(e.Log, event{testInstance("zone-a/a-3", testUID), false})
			e.Instances = append(e.Instances, testInstance("zone-a/a-3", testUID))
		}, 1, 1, 0},
		"create before the previous delete finished": {func(e *observations) {
			e.Log[1], e.Log[2] = e.Log[2], e.Log[1]
		}, 1, 0, 0},
		"concurrent instances of different proxies": {func(e *observations) {
			e.Log = append(e.Log, event{testInstance("zone-a/b-1", "uid-b"), false}, event{testInstance("zone-a/b-1", "uid-b"), true})
		}, 0, 0, 0},
		"failed create is not a duplicate": {func(e *observations) {
			e.Log = append([]event{{failed, false}}, e.Log...)
		}, 0, 0, 0},
		"remains of a failed create": {func(e *observations) {
			e.Instances = append(e.Instances, failed)
		}, 0, 1, 0},
		"delete never reached the backend": {func(e *observations) {
			e.Expected[0].Exists = false
			delete(e.Proxies, "a")
		}, 0, 1, 0},
		"unowned instance": {func(e *observations) {
			e.Instances = append(e.Instances, testInstance("zone-a/b-1", "uid-b"))
		}, 0, 1, 0},
		"successful delete": {func(e *observations) {
			e.Expected[0].Exists, e.Instances = false, nil
			delete(e.Proxies, "a")
		}, 0, 0, 0},
		"ignored delete": {func(e *observations) { e.Expected[0].Exists = false }, 0, 1, 1},
		"missing proxy": {func(e *observations) {
			delete(e.Proxies, "a")
			e.Instances = nil
		}, 0, 0, 1},
		"missing instance": {func(e *observations) { e.Instances = nil }, 0, 0, 1},
		"ignored apply": {func(e *observations) {
			e.Expected[0].Spec.Port++
		}, 0, 0, 1},
		"wrong cloud-init": {func(e *observations) {
			e.Expected[0].Spec.CloudInit.Inline = "two"
		}, 0, 0, 1},
		"wrong zone": {func(e *observations) {
			e.Expected[0].Spec.Placement.Zone = zones[1]
		}, 0, 0, 1},
		"wrong spec hash": {func(e *observations) {
			editProxy(e, func(p *v1.Proxy) { p.Status.SpecHash = "v1:other" })
		}, 0, 0, 1},
		"unobserved generation": {func(e *observations) {
			editProxy(e, func(p *v1.Proxy) { p.Metadata.Generation++ })
		}, 0, 0, 1},
		"ignored hold": {func(e *observations) { e.Expected[0].Held = true }, 0, 0, 1},
		"ignored resume": {func(e *observations) {
			editProxy(e, func(p *v1.Proxy) { p.Status.Held = true })
		}, 0, 0, 1},
		"ignored replace": {func(e *observations) {
			e.Expected[0].Replaced = "zone-a/a-2"
		}, 0, 0, 1},
		"successful replace": {func(e *observations) { e.Expected[0].Replaced = "zone-b/a-1" }, 0, 0, 0},
		"not running": {func(e *observations) {
			editProxy(e, func(p *v1.Proxy) { p.Status.Phase = v1.PhaseBlocked })
		}, 0, 0, 1},
		"operation never accepted": {func(e *observations) {
			e.Expected[0].Pending = "hold"
		}, 0, 0, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := validObservations()
			c.change(&e)
			v := evaluate(e)
			require.Equal(t, []int{c.duplicates, c.leaks, c.lost}, []int{v.Duplicates, v.Leaks, v.Lost}, v.Violations)
			require.Len(t, v.Violations, c.duplicates+c.leaks+c.lost, "one message per violation")
			require.Equal(t, c.duplicates+c.leaks+c.lost == 0, v.passed())
		})
	}
}
