package watch

import v1 "github.com/egressfleet/egressfleet/api/v1"

// maxInterned bounds the table, because users choose some of the strings.
const maxInterned = 1000

// interner deduplicates strings that many proxies have in common.
type interner map[string]string

// internProxy interns the common fields of a freshly decoded proxy.
func (in interner) internProxy(p *v1.Proxy) {
	for _, text := range []*string{
		&p.Metadata.Namespace, &p.Spec.Provider, &p.Spec.Placement.Region, &p.Spec.Placement.Zone,
		&p.Spec.Placement.MachineType, &p.Spec.Placement.Image, &p.Status.SpecHash, (*string)(&p.Status.Phase),
	} {
		in.intern(text)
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

func (in interner) intern(text *string) {
	if shared, known := in[*text]; known {
		*text = shared
		return
	}
	if len(in) < maxInterned {
		in[*text] = *text
	}
}
