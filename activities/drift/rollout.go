package drift

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/internal/policy/disruption"
)

// addressedHint is a hint and its recipient.
type addressedHint struct {
	to   Expected
	hint Hint
}

// secretHints returns a hint, due or deferred, for each proxy whose secret has changed.
// drifting holds the keys of the proxies that this sweep has already hinted.
func (a *Activities) secretHints(
	ctx context.Context, provider string, proxies []Expected, drifting map[string]bool,
) ([]addressedHint, error) {
	versions := a.readSecrets(proxies)
	if !slices.ContainsFunc(proxies, versions.outdated) {
		return nil, nil
	}
	// List again for the budget: the provider's listing may have taken minutes.
	proxies, err := a.proxies(ctx, provider)
	if err != nil {
		return nil, err
	}
	return versions.plan(a.Disruption, proxies, drifting, time.Now()), nil
}

// plan applies the disruption budget to the outdated proxies. It is pure.
func (v secretVersions) plan(
	size disruption.Size, proxies []Expected, drifting map[string]bool, now time.Time,
) (hints []addressedHint) {
	members := make([]disruption.Member, len(proxies))
	pending := map[string]addressedHint{}
	var targets []disruption.Target
	for i, e := range proxies {
		members[i] = e.Member
		members[i].Key = e.key()
		changed, outdated := v.changed(e)
		switch problem := v.problem(e); {
		case outdated && drifting[e.key()]:
		case outdated && problem != "":
			hints = append(hints, newSecretHint(e, changed, problem))
		default:
			member := members[i]
			if drifting[e.key()] { // its status does not show the fault yet
				member.State = disruption.Down
			}
			targets = append(targets, v.targets(e, member)...)
			if outdated {
				pending[e.key()] = newSecretHint(e, changed, "")
			}
		}
	}

	for _, step := range disruption.New(size, members, now).Roll(targets, now) {
		h := pending[step.Key]
		h.hint.Deferred = step.Deferred
		hints = append(hints, h)
	}
	return hints
}

// targets enters a proxy in the rollout of each of its readable secrets.
func (v secretVersions) targets(e Expected, m disruption.Member) (targets []disruption.Target) {
	for _, s := range e.secrets() {
		if digest := v[s].digest; digest != "" {
			targets = append(targets, disruption.Target{Member: m, Rollout: s.name(), Updated: e.madeWith(s, digest)})
		}
	}
	return targets
}

func newSecretHint(e Expected, changed secret, deferred string) addressedHint {
	return addressedHint{e, Hint{
		Proxy: e.key(), ID: e.ID, Secret: true, Deferred: deferred,
		Reason: fmt.Sprintf("secret %s has changed", changed.name()),
	}}
}
