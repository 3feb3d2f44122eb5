package gcp

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"time"

	"cloud.google.com/go/compute/apiv1/computepb"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/upkeep"
)

// No workflow owns the firewall rules, so listing and deleting instances clean them up as a side
// effect.

// needsRule is true until the instance is gone. One that is being deleted still runs, and its delete may fail.
func (p *Provider) needsRule(i *computepb.Instance) bool {
	return isManaged(i.GetLabels()) && i.GetLabels()[markProvider] == asLabel(p.name)
}

// demandOf returns what the listed instances need. Those that are stopping ask for nothing, so that a listing that
// began before the last one went cannot bring the rules back.
func demandOf(all listing[listEntry]) demand {
	want := demand{isComplete: len(all.omitted) == 0, allTagged: true}
	for _, found := range all.found {
		if !found.item.needsRule || found.item.stopping {
			continue
		}
		if port, err := strconv.Atoi(found.item.port); err == nil {
			want.ports = append(want.ports, port)
		}
		if found.item.awaitsTag() {
			want.allTagged = false
		}
	}
	slices.Sort(want.ports)
	want.ports = slices.Compact(want.ports)
	return want
}

// maintainFirewall brings the rules and the instances' tags in line with a listing. Errors are only logged, because
// the next listing retries.
func (p *Provider) maintainFirewall(ctx context.Context, all listing[listEntry]) {
	if upkeep.IsStopped(ctx) {
		// No worker is left to notice that the last instance has gone, and a teardown has no use for new rules.
		if !othersNeedRule(all, instanceRef{}) {
			p.deleteRulesIfUnused(ctx, instanceRef{})
		}
		return
	}

	want := demandOf(all)
	for _, r := range p.managedRules() {
		current, err := p.findRule(ctx, r)
		if err == nil {
			_, err = p.reconcileRule(ctx, r, current, want)
		}
		if err != nil {
			p.logRuleError(ctx, r, err)
		}
	}
	p.tagInstances(ctx, all)
}

func (p *Provider) logRuleError(ctx context.Context, r managedRule, err error) {
	p.reporter.Logger(ctx).LogAttrs(ctx, slog.LevelWarn, "gcp failed to update firewall rule",
		slog.String("rule", r.name), slog.String("error", r.wrap(err).Error()))
}

// deleteRulesIfUnused deletes the rules if no instance other than deleted, which is gone, needs them.
func (p *Provider) deleteRulesIfUnused(ctx context.Context, deleted instanceRef) {
	ctx, cancel := context.WithTimeout(ctx, p.poll.timeout/2) // leave the caller time to return its result
	defer cancel()
	p.deleteRulesUnless(ctx, p.usedBesides(deleted))
}

// useCheck is a call of rulesInUse.
type useCheck func(context.Context) (bool, error)

// usedBesides needs every zone, because a running fleet may have instances from earlier settings.
func (p *Provider) usedBesides(deleted instanceRef) useCheck {
	anyZone := func(string) bool { return true }
	return func(ctx context.Context) (bool, error) { return p.rulesInUse(ctx, deleted, anyZone) }
}

// deleteRulesUnless returns the rules whose removal met no error. Google may still be deleting them.
func (p *Provider) deleteRulesUnless(ctx context.Context, inUse useCheck) (removed []managedRule) {
	rules := p.managedRules()
	if len(rules) == 0 {
		return nil
	}
	used, err := inUse(ctx)
	if err != nil {
		p.logRuleError(ctx, rules[0], err)
	}
	if used {
		return nil
	}

	// Each removal waits for an operation, so one after another they could outlast ctx.
	errs := make([]error, len(rules))
	var wg sync.WaitGroup
	for n, r := range rules {
		wg.Go(func() { errs[n] = p.removeRule(ctx, r, inUse) })
	}
	wg.Wait()

	for n, r := range rules {
		if errs[n] != nil {
			p.logRuleError(ctx, r, errs[n])
			continue
		}
		removed = append(removed, r)
	}
	return removed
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

// cleanupListLimit bounds the list in rulesInUse. Larger fleets are left to maintainFirewall.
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
