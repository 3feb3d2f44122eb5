package page

import (
	"net/url"
	"slices"
	"strconv"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// poolSources offers the Pools whose secrets a new Pool may start from.
type poolSources struct {
	Choices []Choice
	// InlineOf names the chosen Pool if its cloud-init is inline. That is redacted, so it cannot be copied.
	InlineOf string
}

// StartFrom returns the form with the namespace, provider, port, secrets, health check and rotation of one of the
// pools: the one that from names as namespace/name, or else the best source. A rejected form keeps all its values.
func (f PoolForm) StartFrom(pools []v1.Pool, from string) PoolForm {
	if len(pools) == 0 {
		return f
	}
	source := bestSource(pools, f.providers)
	if i := slices.IndexFunc(pools, func(p v1.Pool) bool { return poolKey(p) == from }); i >= 0 {
		source = pools[i]
	}
	for _, p := range pools {
		key := poolKey(p)
		label := key + " on " + firstProvider(p)
		if p.Status.Phase == v1.PoolStalled {
			label += " (stalled)"
		}
		f.Sources.Choices = append(f.Sources.Choices, Choice{Label: label, Value: key, Chosen: key == poolKey(source)})
	}
	if cloudInit := source.Spec.Template.Spec.CloudInit; cloudInit.Inline != "" || cloudInit.InlineBase64 != "" {
		f.Sources.InlineOf = poolKey(source)
	}
	if !f.isRejected {
		values := copiedValues(source)
		f.Inputs = withValues(f.Inputs, values)
		f.Secrets = withValues(f.Secrets, values)
		f.More = withValues(f.More, values)
		f.Open = needsAttention(f.More)
	}
	return f
}

// bestSource prefers a Pool on one of the providers, then the one that is most likely to work, and then the one with
// the most secrets.
func bestSource(pools []v1.Pool, providers []string) v1.Pool {
	rank := func(p v1.Pool) []int {
		var onProvider, secrets int
		if slices.Contains(providers, firstProvider(p)) {
			onProvider = 1
		}
		spec := p.Spec.Template.Spec
		for _, ref := range []*v1.SecretRef{spec.CloudInit.SecretRef, spec.AuthRef, spec.TLS} {
			if ref != nil {
				secrets++
			}
		}
		return []int{onProvider, evidenceOfWorking(p), secrets}
	}
	return slices.MaxFunc(pools, func(a, b v1.Pool) int { return slices.Compare(rank(a), rank(b)) })
}

// evidenceOfWorking is positive if a Pool's template has made a ready proxy, and negative if the Pool is stalled.
func evidenceOfWorking(p v1.Pool) int {
	switch {
	case p.Status.Phase == v1.PoolStalled:
		return -1
	case p.Status.ReadyReplicas > 0:
		return 1
	default:
		return 0
	}
}

func poolKey(p v1.Pool) string { return p.Metadata.Namespace + "/" + p.Metadata.Name }

func firstProvider(p v1.Pool) string { return p.Spec.Entries()[0].Provider }

// copiedValues includes the namespace, because a Pool cannot use the secrets of another one.
func copiedValues(p v1.Pool) url.Values {
	spec := p.Spec.Template.Spec
	values := url.Values{
		"namespace": {p.Metadata.Namespace}, "provider": {firstProvider(p)}, "port": {strconv.Itoa(spec.Port)},
		"cloudInit": {refText(spec.CloudInit.SecretRef)}, "authRef": {refText(spec.AuthRef)}, "tls": {refText(spec.TLS)},
		"healthTarget": {spec.HealthCheck.Target}, "replaceAfter": {string(spec.HealthCheck.ReplaceAfter)},
		"healthAuthRef": {refText(spec.HealthCheck.ProxyAuthRef)}, "maxAge": {string(p.Spec.Rotation.MaxAge)},
		"maxBans": {""}, "healthDisabled": {""},
	}
	if maxBans := p.Spec.Rotation.MaxBans; maxBans > 0 {
		values.Set("maxBans", strconv.Itoa(maxBans))
	}
	if spec.HealthCheck.Disabled {
		values.Set("healthDisabled", "yes")
	}
	return values
}

func withValues(inputs []Input, values url.Values) []Input {
	inputs = slices.Clone(inputs)
	for i := range inputs {
		if id := inputs[i].ID; values.Has(id) {
			inputs[i].Value = values.Get(id)
		}
	}
	return inputs
}

// refText is the inverse of parseSecretRef.
func refText(ref *v1.SecretRef) string {
	switch {
	case ref == nil:
		return ""
	case ref.Namespace == "":
		return ref.Name + "/" + ref.Key
	default:
		return ref.Namespace + "/" + ref.Name + "/" + ref.Key
	}
}
