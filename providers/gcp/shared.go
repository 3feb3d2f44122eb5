package gcp

import "context"

// PruneShared deletes the managed firewall rules if they are unused, and names those that are left.
// A listing would keep them for ruleGrace. The caller must have deleted any instance outside the setting zones.
func (p *Provider) PruneShared(ctx context.Context) (names []string, _ error) {
	p.deleteRulesUnless(ctx, func(ctx context.Context) (bool, error) {
		return p.rulesInUse(ctx, instanceRef{}, p.MayCreateIn)
	})
	for _, r := range p.managedRules() {
		rule, err := p.findRule(ctx, r)
		if err != nil {
			return nil, r.wrap(err)
		}
		if _, owned := p.ownsRule(rule); owned {
			names = append(names, "firewall rule "+r.name)
		}
	}
	return names, nil
}
