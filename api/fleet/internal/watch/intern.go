package watch

import v1 "github.com/egressfleet/egressfleet/api/v1"

// maxInterned bounds each table, because users choose some of the strings.
const maxInterned = 1000

// interner deduplicates values that many proxies have in common.
type interner struct {
	strings map[string]string
	specs   map[v1.InstanceSpec]*v1.InstanceSpec
}

func newInterner() interner {
	return interner{strings: map[string]string{}, specs: map[v1.InstanceSpec]*v1.InstanceSpec{}}
}

// internProxy interns the common fields of a freshly decoded proxy.
func (in interner) internProxy(p *v1.Proxy) {
	for _, text := range []*string{
		&p.Metadata.Namespace, &p.Metadata.Pool, &p.Spec.Provider, &p.Spec.Placement.Region, &p.Spec.Placement.Zone,
		&p.Spec.Placement.MachineType, &p.Spec.Placement.Image, &p.Status.SpecHash, (*string)(&p.Status.Phase),
		&p.Status.LoginDigest, &p.Status.Certificate.SHA256, &p.Status.MachineType, &p.Status.Region, &p.Status.Zone,
	} {
		in.intern(text)
	}
	if spec := p.Status.InstanceSpec; spec != nil {
		p.Status.InstanceSpec = shared(in.specs, *spec, spec)
	}
	for i := range p.Status.Conditions {
		c := &p.Status.Conditions[i]
		in.intern(&c.Type)
		in.intern((*string)(&c.Status))
		in.intern(&c.Reason)
		if c.Type == v1.ConditionHealthy { // other messages are specific to the proxy
			in.intern(&c.Message)
		}
	}
}

func (in interner) intern(text *string) { *text = shared(in.strings, *text, *text) }

// shared returns the table's value for key, which becomes value if the key is new.
func shared[K comparable, V string | *v1.InstanceSpec](table map[K]V, key K, value V) V {
	if known, ok := table[key]; ok {
		return known
	}
	if len(table) < maxInterned {
		table[key] = value
	}
	return value
}
