package gcp

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"time"

	"cloud.google.com/go/compute/apiv1/computepb"

	"github.com/egressfleet/egressfleet/providers"
)

// No workflow owns the firewall rules, so listing and deleting instances clean them up as a side
// effect.

func (p *Provider) needsRule(i *computepb.Instance) bool {
	return isManaged(i.GetLabels()) && i.GetLabels()[markProvider] == asLabel(p.name) && !isStopping(i)
}

// portsInUse returns the sorted ports of the instances that need the rule.
func portsInUse(all listing[listEntry]) (ports []int) {
	for _, found := range all.found {
		if !found.item.needsRule {
			continue
		}
		if port, err := strconv.Atoi(found.item.port); err == nil {
			ports = append(ports, port)
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// syncRules updates the rules to the ports in use. It closes none if a zone was omitted. Errors
// are only logged, because the next list retries.
func (p *Provider) syncRules(ctx context.Context, all listing[listEntry]) {
	for _, r := range p.managedRules() {
		if _, err := p.reconcileRule(ctx, r, portsInUse(all), len(all.omitted) == 0); err != nil {
			p.logRuleError(ctx, r, err)
		}
	}
}

func (p *Provider) logRuleError(ctx context.Context, r managedRule, err error) {
	p.reporter.Logger(ctx).LogAttrs(ctx, slog.LevelWarn, "gcp failed to update firewall rule",
		slog.String("rule", r.name), slog.String("error", r.wrap(err).Error()))
}

// deleteRulesIfUnused deletes the rules if no instance other than deleted needs them.
func (p *Provider) deleteRulesIfUnused(ctx context.Context, deleted instanceRef) {
	p.deleteRulesUnless(ctx, p.usedBesides(deleted))
}

// useCheck is a call of rulesInUse.
type useCheck func(context.Context) (bool, error)

// usedBesides needs every zone, because a running fleet may have instances from earlier settings.
func (p *Provider) usedBesides(deleted instanceRef) useCheck {
	anyZone := func(string) bool { return true }
	return func(ctx context.Context) (bool, error) { return p.rulesInUse(ctx, deleted, anyZone) }
}

func (p *Provider) deleteRulesUnless(ctx context.Context, inUse useCheck) {
	rules := p.managedRules()
	if len(rules) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, p.poll.timeout/2) // leave the caller time to return its result
	defer cancel()
	used, err := inUse(ctx)
	if err != nil {
		p.logRuleError(ctx, rules[0], err)
	}
	if used {
		return
	}
	for _, r := range rules {
		if err := p.removeRule(ctx, r, inUse); err != nil {
			p.logRuleError(ctx, r, err)
		}
	}
}

// removeRule marks the rule as being deleted, lists the instances again and then deletes it. A
// concurrent Create either sees the mark and waits, or has inserted its instance before that list.
func (p *Provider) removeRule(ctx context.Context, r managedRule, inUse useCheck) error {
	return p.poll.until(ctx, func() (bool, error) {
		rule, err := p.findRule(ctx, r)
		m, owned := p.ownsRule(rule)
		if err != nil || !owned {
			return true, err
		}
		if m.deleting(p.now()) {
			err = p.deleteMarkedRule(ctx, r, rule, inUse)
			return err == nil, r.ignoreRace(err)
		}
		m.Deleting = p.now().UTC().Truncate(time.Second)
		return false, r.ignoreRace(p.setRuleMarks(ctx, r, m))
	}, "the rule is still being updated")
}

// deleteMarkedRule deletes the rule, or clears its deletion mark if an instance needs it.
func (p *Provider) deleteMarkedRule(
	ctx context.Context, r managedRule, marked *computepb.Firewall, inUse useCheck,
) error {
	used, err := inUse(ctx)
	if err != nil {
		return err
	}
	latest, err := p.findRule(ctx, r)
	if err != nil || latest.GetDescription() != marked.GetDescription() {
		return err // another worker has replaced the rule or taken over its deletion
	}
	if !used {
		return p.api.deleteRule(ctx, r.project, r.name)
	}
	m, _ := p.ownsRule(marked)
	m.Deleting = time.Time{}
	return p.setRuleMarks(ctx, r, m)
}

func (p *Provider) setRuleMarks(ctx context.Context, r managedRule, m ruleMarks) error {
	description, err := m.description()
	if err != nil {
		return err
	}
	return p.api.patchRule(ctx, r.project, &computepb.Firewall{Name: &r.name, Description: description})
}

// cleanupListLimit bounds the list in rulesInUse. Larger fleets are left to syncRules.
const cleanupListLimit = 20

// rulesInUse reports whether an instance other than deleted may need the rules. It is true after
// an error, and if a zone that matters cannot be reached.
func (p *Provider) rulesInUse(ctx context.Context, deleted instanceRef, matters func(zone string) bool) (bool, error) {
	filter := fmt.Sprintf("(labels.%s = %q) AND (labels.%s = %q)", providers.MarkInstallation,
		asLabel(p.installation), markProvider, asLabel(p.name))
	all, err := p.api.listInstances(ctx, filter, cleanupListLimit, p.toEntry)
	isIncomplete := slices.ContainsFunc(all.omitted, matters) || len(all.found) >= cleanupListLimit
	return err != nil || isIncomplete || othersNeedRule(all, deleted), err
}

func othersNeedRule(all listing[listEntry], deleted instanceRef) bool {
	return slices.ContainsFunc(all.found, func(z zoned[listEntry]) bool {
		return z.item.needsRule && z.item.ID != deleted.id()
	})
}
