package gcp

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"time"

	"cloud.google.com/go/compute/apiv1/computepb"
	"google.golang.org/protobuf/proto"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// ruleGrace is how long unused ports stay open after the rule changes. Create opens a port
// before its instance appears in lists.
const ruleGrace = 10 * time.Minute

func (p *Provider) desiredRule(r managedRule, ports []int) (*computepb.Firewall, error) {
	network, err := networkPath(p.settings.Project, p.settings.Network)
	if err != nil {
		return nil, providerkit.Permanentf("network: %w", err)
	}
	description, err := ruleMarks{
		Managed: providers.MarkManagedYes, Installation: p.installation, Provider: p.name,
		Changed: p.now().UTC().Truncate(time.Second),
	}.description()
	rule := &computepb.Firewall{
		Name: &r.name, Description: description, Direction: proto.String("INGRESS"), SourceRanges: r.ranges,
		TargetTags: []string{p.settings.NetworkTag},
		Allowed:    []*computepb.Allowed{{IPProtocol: proto.String("tcp"), Ports: formatPorts(ports)}},
		Disabled:   proto.Bool(false), // a patch keeps the fields that it omits
	}
	if !r.former {
		rule.Network = &network
	}
	return rule, err
}

func formatPorts(ports []int) (out []string) {
	for _, port := range ports {
		out = append(out, strconv.Itoa(port))
	}
	return out
}

// portsOf returns the rule's ports, sorted. It ignores ranges, which the provider never writes,
// so the next patch removes them.
func portsOf(rule *computepb.Firewall) (ports []int) {
	for _, allowed := range rule.GetAllowed() {
		for _, text := range allowed.GetPorts() {
			if port, err := strconv.Atoi(text); err == nil {
				ports = append(ports, port)
			}
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

type ruleChange int

const (
	ruleUnchanged ruleChange = iota
	ruleInsert
	rulePatch
	ruleRemove
)

// planRule returns the change to make and the resulting ports. current is nil if the rule does
// not exist. Unwanted ports are closed only if shrink is set.
func planRule(current *computepb.Firewall, want []int, shrink, matchesConfig bool) (ruleChange, []int) {
	if current == nil {
		if len(want) == 0 {
			return ruleUnchanged, nil
		}
		return ruleInsert, want
	}
	open := portsOf(current)
	ports := want
	if !shrink {
		ports = slices.Compact(slices.Sorted(slices.Values(append(slices.Clone(open), want...))))
	}
	switch {
	case len(ports) == 0:
		return ruleRemove, nil
	case !slices.Equal(ports, open) || !matchesConfig:
		return rulePatch, ports
	}
	return ruleUnchanged, ports
}

// openPort adds port to the managed rules and waits until they show it. Create calls it before
// the insert, to avoid an unreachable instance, and again afterwards, because another worker may
// have closed the port.
func (p *Provider) openPort(ctx context.Context, port int) error {
	for _, r := range p.managedRules() {
		if !r.required() {
			continue
		}
		err := p.poll.until(ctx, func() (bool, error) {
			return p.reconcileRule(ctx, r, []int{port}, false)
		}, "the rule does not show the port yet, because it is being updated or deleted")
		if err != nil {
			return r.wrap(err)
		}
	}
	return nil
}

// reconcileRule makes at most one change to the rule. done means that none was needed.
func (p *Provider) reconcileRule(ctx context.Context, r managedRule, want []int, shrink bool) (done bool, _ error) {
	current, err := p.findRule(ctx, r)
	if err != nil {
		return false, err
	}
	r = p.afterReading(r, current)
	m, owned := p.ownsRule(current)
	switch {
	case !owned && !r.required():
		return true, nil
	case !owned && current != nil:
		return false, providerkit.Permanentf("it was not created by this provider; " +
			"use firewall: manual, or delete it if no other fleet or VM relies on it")
	case r.obsolete():
		return false, p.deleteRule(ctx, r)
	case m.deleting(p.now()):
		return false, nil // a port opened now would vanish with the rule
	}
	shrink = shrink && p.now().Sub(m.Changed) >= ruleGrace
	action, ports := planRule(current, want, shrink, m.Deleting.IsZero() && p.matchesConfig(r, current))
	return action == ruleUnchanged, p.applyRuleChange(ctx, r, action, ports)
}

func (p *Provider) applyRuleChange(ctx context.Context, r managedRule, action ruleChange, ports []int) error {
	awaitsRanges := r.rangesUnknown && action != ruleRemove
	if action == ruleUnchanged || awaitsRanges {
		return nil
	}
	p.logDetail(ctx, "updating firewall rule", slog.String("rule", r.name), slog.Any("ports", ports))
	if action == ruleRemove {
		return p.removeRule(ctx, r, p.usedBesides(instanceRef{}))
	}
	rule, err := p.desiredRule(r, ports)
	if err != nil {
		return err
	}
	if action == ruleInsert {
		return r.ignoreRace(p.api.insertRule(ctx, r.project, rule))
	}
	return r.ignoreRace(p.api.patchRule(ctx, r.project, rule))
}

// ignoreRace drops the errors that another worker's change causes; the next read shows the result.
func (r managedRule) ignoreRace(err error) error {
	if err == nil || isConflict(err) || isBusy(err) || isRuleNotFound(err, r.name) {
		return nil
	}
	return err
}

func (r managedRule) wrap(err error) error {
	return fmt.Errorf("firewall: rule %s in project %s: %w", r.name, r.project, err)
}

func isRuleNotFound(err error, name string) bool {
	return classify(err, callInfo{providers.OpGet, "global/firewalls/" + name}) == providers.ErrNotFound
}

// findRule returns the rule, or nil if it does not exist. On a Shared VPC the worker needs no
// firewall permissions in its own project, so an unreadable former rule counts as absent.
func (p *Provider) findRule(ctx context.Context, r managedRule) (*computepb.Firewall, error) {
	rule, err := p.api.getRule(ctx, r.project, r.name)
	if err == nil {
		return rule, nil
	}
	unreadableFormer := r.former && checkReason(err) == providers.ReasonForbidden
	if isRuleNotFound(err, r.name) || unreadableFormer {
		return nil, nil // nil means not found
	}
	return rule, err
}

func (p *Provider) deleteRule(ctx context.Context, r managedRule) error {
	return r.ignoreRace(p.api.deleteRule(ctx, r.project, r.name))
}
