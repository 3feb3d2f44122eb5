package gcp

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"

	"cloud.google.com/go/compute/apiv1/computepb"

	"github.com/egressfleet/egressfleet/providers"
)

// No workflow owns the firewall rule, so listing and deleting instances clean it up as a side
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

// syncRule updates the rule to the ports in use. It closes none if a zone was omitted. Errors
// are only logged, because the next list retries.
func (p *Provider) syncRule(ctx context.Context, all listing[listEntry]) {
	if p.settings.Firewall != firewallManaged {
		return
	}
	if _, err := p.reconcileRule(ctx, portsInUse(all), len(all.omitted) == 0); err != nil {
		p.logRuleError(ctx, err)
	}
}

func (p *Provider) logRuleError(ctx context.Context, err error) {
	p.reporter.Logger(ctx).LogAttrs(ctx, slog.LevelWarn, "gcp failed to update firewall rule",
		slog.String("rule", p.ruleName()), slog.String("error", err.Error()))
}

// cleanupListLimit bounds the list in deleteRuleIfUnused. Larger fleets are left to syncRule.
const cleanupListLimit = 20

// deleteRuleIfUnused deletes the rule if no instance other than deleted needs it.
func (p *Provider) deleteRuleIfUnused(ctx context.Context, deleted instanceRef) {
	if p.settings.Firewall != firewallManaged {
		return
	}
	filter := fmt.Sprintf("(labels.%s = %q) AND (labels.%s = %q)", providers.MarkInstallation,
		asLabel(p.installation), markProvider, asLabel(p.name))
	all, err := p.api.listInstances(ctx, filter, cleanupListLimit, p.toEntry)
	if err != nil {
		p.logRuleError(ctx, err)
		return
	}
	if len(all.omitted) > 0 || len(all.found) >= cleanupListLimit || othersNeedRule(all, deleted) {
		return
	}
	rule, err := p.findRule(ctx)
	if err == nil && rule != nil {
		if _, owned := p.ownsRule(rule); owned {
			err = p.deleteRule(ctx)
		}
	}
	if err != nil {
		p.logRuleError(ctx, err)
	}
}

func othersNeedRule(all listing[listEntry], deleted instanceRef) bool {
	return slices.ContainsFunc(all.found, func(z zoned[listEntry]) bool {
		return z.item.needsRule && z.item.ID != deleted.id()
	})
}
