package gcp

import (
	"context"
	"encoding/json"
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

// ruleMarks is stored as JSON in the rule's description, because rules have no labels.
type ruleMarks struct {
	Managed      string    `json:"proxy-operator-managed"`
	Installation string    `json:"proxy-operator-installation"`
	Provider     string    `json:"proxy-operator-provider"`
	Changed      time.Time `json:"changed"`
}

// ruleName derives the firewall rule's name from the installation and provider.
func (p *Provider) ruleName() string {
	name := "egressfleet-" + p.installation + "-" + p.name
	if !resourceNameRE.MatchString(name) {
		name = "egressfleet-" + asLabel(name+" ") // the space forces a digest
	}
	return name
}

// ownsRule reports whether this provider created the rule. Other rules are never modified.
func (p *Provider) ownsRule(rule *computepb.Firewall) (m ruleMarks, ok bool) {
	_ = json.Unmarshal([]byte(rule.GetDescription()), &m) // invalid JSON means no marks
	return m, m.Managed == providers.MarkManagedYes && m.Installation == p.installation && m.Provider == p.name
}

func (p *Provider) desiredRule(ports []int) (*computepb.Firewall, error) {
	network, err := networkPath(p.settings.Project, p.settings.Network)
	if err != nil {
		return nil, providerkit.Permanentf("network: %w", err)
	}
	marks, err := json.Marshal(ruleMarks{
		providers.MarkManagedYes, p.installation, p.name, p.now().UTC().Truncate(time.Second),
	})
	return &computepb.Firewall{
		Name: proto.String(p.ruleName()), Description: proto.String(string(marks)), Network: &network,
		Direction: proto.String("INGRESS"), SourceRanges: p.settings.SourceRanges,
		TargetTags: []string{p.settings.NetworkTag},
		Allowed:    []*computepb.Allowed{{IPProtocol: proto.String("tcp"), Ports: formatPorts(ports)}},
	}, err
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

// matchesConfig reports whether the rule is enabled and has the configured ranges and tag.
func (p *Provider) matchesConfig(rule *computepb.Firewall) bool {
	ranges := func(all []string) []string { return slices.Sorted(slices.Values(all)) }
	return slices.Equal(ranges(rule.GetSourceRanges()), ranges(p.settings.SourceRanges)) &&
		slices.Equal(rule.GetTargetTags(), []string{p.settings.NetworkTag}) && !rule.GetDisabled()
}

// openPort adds port to the managed rule and waits until the rule shows it. Create calls it
// before the insert, to avoid an unreachable instance, and again afterwards, because another
// worker may have closed the port.
func (p *Provider) openPort(ctx context.Context, port int) error {
	if p.settings.Firewall != firewallManaged {
		return nil
	}
	return p.poll.until(ctx, func() (bool, error) {
		return p.reconcileRule(ctx, []int{port}, false)
	}, "the updated firewall rule does not show the port yet")
}

// reconcileRule makes at most one change to the rule. done means that none was needed.
func (p *Provider) reconcileRule(ctx context.Context, want []int, shrink bool) (done bool, _ error) {
	current, err := p.findRule(ctx)
	if err != nil {
		return false, err
	}
	if current != nil {
		m, ok := p.ownsRule(current)
		if !ok {
			return false, providerkit.Permanentf(
				"firewall: rule %q was not created by this provider; delete it or use firewall: manual", p.ruleName())
		}
		shrink = shrink && p.now().Sub(m.Changed) >= ruleGrace
	}
	action, ports := planRule(current, want, shrink, current != nil && p.matchesConfig(current))
	if action == ruleUnchanged {
		return true, nil
	}
	p.logDetail(ctx, "updating firewall rule", slog.String("rule", p.ruleName()), slog.Any("ports", ports))
	return false, p.applyRuleChange(ctx, action, ports)
}

// applyRuleChange ignores conflicts with other workers; the next reconcile resolves them.
func (p *Provider) applyRuleChange(ctx context.Context, action ruleChange, ports []int) error {
	if action == ruleRemove {
		return p.deleteRule(ctx)
	}
	rule, err := p.desiredRule(ports)
	if err != nil {
		return err
	}
	if action == ruleInsert {
		err = p.api.insertRule(ctx, rule)
	} else {
		err = p.api.patchRule(ctx, rule)
	}
	if err != nil && (isConflict(err) || p.isRuleNotFound(err)) {
		return nil
	}
	return p.ruleError(err)
}

func (p *Provider) ruleError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("firewall: rule %s: %w", p.ruleName(), err)
}

func (p *Provider) isRuleNotFound(err error) bool {
	return classify(err, callInfo{providers.OpGet, "global/firewalls/" + p.ruleName()}) == providers.ErrNotFound
}

// findRule returns the rule, or nil if it does not exist.
func (p *Provider) findRule(ctx context.Context) (*computepb.Firewall, error) {
	rule, err := p.api.getRule(ctx, p.ruleName())
	if err != nil && p.isRuleNotFound(err) {
		return nil, nil //nolint:nilnil // nil means not found
	}
	return rule, p.ruleError(err)
}

func (p *Provider) deleteRule(ctx context.Context) error {
	if err := p.api.deleteRule(ctx, p.ruleName()); err != nil && !p.isRuleNotFound(err) {
		return p.ruleError(err)
	}
	return nil
}
