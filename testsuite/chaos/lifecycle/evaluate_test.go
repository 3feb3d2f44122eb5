package lifecycle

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
	editProxy := func(o *observations, change func(*v1.Proxy)) {
		p := o.Proxies["a"]
		change(&p)
		o.Proxies["a"] = p
	}
	for name, c := range map[string]struct {
		change                  func(*observations)
		duplicates, leaks, lost int
	}{
		"no violations": {func(*observations) {}, 0, 0, 0},
		"non-idempotent create": {func(o *observations) {
			o.Log = append(o.Log, event{testInstance("zone-a/a-3", testUID), false})
			o.Instances = append(o.Instances, testInstance("zone-a/a-3", testUID))
		}, 1, 1, 0},
		"create before the previous delete finished": {func(o *observations) {
			o.Log[1], o.Log[2] = o.Log[2], o.Log[1]
		}, 1, 0, 0},
		"concurrent instances of different proxies": {func(o *observations) {
			other := testInstance("zone-a/b-1", "uid-b")
			o.Log = append(o.Log, event{other, false}, event{other, true})
		}, 0, 0, 0},
		"failed create is not a duplicate": {func(o *observations) {
			o.Log = append([]event{{failed, false}}, o.Log...)
		}, 0, 0, 0},
		"remains of a failed create": {func(o *observations) {
			o.Instances = append(o.Instances, failed)
		}, 0, 1, 0},
		"delete never reached the backend": {func(o *observations) {
			o.Expected[0].Exists = false
			delete(o.Proxies, "a")
		}, 0, 1, 0},
		"unowned instance": {func(o *observations) {
			o.Instances = append(o.Instances, testInstance("zone-a/b-1", "uid-b"))
		}, 0, 1, 0},
		"successful delete": {func(o *observations) {
			o.Expected[0].Exists, o.Instances = false, nil
			delete(o.Proxies, "a")
		}, 0, 0, 0},
		"ignored delete": {func(o *observations) { o.Expected[0].Exists = false }, 0, 1, 1},
		"missing proxy": {func(o *observations) {
			delete(o.Proxies, "a")
			o.Instances = nil
		}, 0, 0, 1},
		"missing instance": {func(o *observations) { o.Instances = nil }, 0, 0, 1},
		"ignored apply": {func(o *observations) {
			o.Expected[0].Spec.Port++
		}, 0, 0, 1},
		"wrong cloud-init": {func(o *observations) {
			o.Expected[0].Spec.CloudInit.Inline = "two"
		}, 0, 0, 1},
		"wrong zone": {func(o *observations) {
			o.Expected[0].Spec.Placement.Zone = zones[1]
		}, 0, 0, 1},
		"wrong spec hash": {func(o *observations) {
			editProxy(o, func(p *v1.Proxy) { p.Status.SpecHash = "v1:other" })
		}, 0, 0, 1},
		"unobserved generation": {func(o *observations) {
			editProxy(o, func(p *v1.Proxy) { p.Metadata.Generation++ })
		}, 0, 0, 1},
		"ignored hold": {func(o *observations) { o.Expected[0].Held = true }, 0, 0, 1},
		"ignored resume": {func(o *observations) {
			editProxy(o, func(p *v1.Proxy) { p.Status.Held = true })
		}, 0, 0, 1},
		"ignored replace": {func(o *observations) {
			o.Expected[0].Replaced = "zone-a/a-2"
		}, 0, 0, 1},
		"successful replace": {func(o *observations) { o.Expected[0].Replaced = "zone-b/a-1" }, 0, 0, 0},
		"not running": {func(o *observations) {
			editProxy(o, func(p *v1.Proxy) { p.Status.Phase = v1.PhaseBlocked })
		}, 0, 0, 1},
		"operation never accepted": {func(o *observations) {
			o.Expected[0].Pending = "hold"
		}, 0, 0, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := validObservations()
			c.change(&o)
			res := evaluate(o)
			require.Equal(t, []int{c.duplicates, c.leaks, c.lost}, []int{res.Duplicates, res.Leaks, res.Lost}, res.Violations)
			require.Len(t, res.Violations, c.duplicates+c.leaks+c.lost, "one message per violation")
			require.Equal(t, c.duplicates+c.leaks+c.lost == 0, res.passed())
		})
	}
}
