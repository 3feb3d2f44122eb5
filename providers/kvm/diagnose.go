package kvm

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/providers"
)

var _ providers.Diagnoser = (*Provider)(nil)

// Diagnose reports what Check cannot know without a plan: whether its machine type, image and hosts
// are configured, and whether those hosts have room for it. It changes nothing.
func (p *Provider) Diagnose(ctx context.Context, plan providers.Plan) []providers.Finding {
	want := plan.Placement
	findings := []providers.Finding{
		diagnoseChoice("machine type", "machineType", want.MachineType, slices.Sorted(maps.Keys(p.settings.machines))),
		diagnoseChoice("image", "image", want.Image, slices.Sorted(maps.Keys(p.settings.images))),
	}
	matching := p.candidates(want)
	active := slices.DeleteFunc(slices.Clone(matching), func(h *host) bool { return h.Retired })
	if len(active) == 0 {
		message := "every host that matches it is retired"
		if len(matching) == 0 {
			message = p.noHostError(want).Error()
		}
		return append(findings, providers.Finding{
			Subject: "placement", Result: providers.FindingFailed, Message: message,
			Fix: "Change placement.zone or placement.region, or add a host that matches them.",
		})
	}
	if m, known := p.settings.machines[want.MachineType]; known {
		findings = append(findings, p.diagnoseCapacity(ctx, active, m, plan.Instances))
	}
	return findings
}

func diagnoseChoice(subject, field, value string, configured []string) providers.Finding {
	if slices.Contains(configured, value) {
		return providers.Finding{Subject: subject, Result: providers.FindingOK, Message: value + " is configured"}
	}
	return providers.Finding{
		Subject: subject, Result: providers.FindingFailed, Message: fmt.Sprintf("%q is not configured", value),
		Fix: fmt.Sprintf("Set placement.%s to one of %s, or add it to the provider's %ss.",
			field, strings.Join(configured, ", "), field),
	}
}

func (p *Provider) diagnoseCapacity(ctx context.Context, hosts []*host, m machine, planned int) providers.Finding {
	ctx, cancel := context.WithTimeoutCause(ctx, p.timeouts.check, fmt.Errorf("no response within %s", p.timeouts.check))
	defer cancel()
	rooms, errs := mapHosts(hosts, func(h *host) (int, error) { return p.room(ctx, h, m) })
	total := 0
	for _, room := range rooms {
		total += room
	}
	f := providers.Finding{
		Subject: "capacity", Result: providers.FindingOK,
		Message: fmt.Sprintf("the fleet needs up to %d instances; the hosts have room for %d, including existing ones",
			planned, total),
	}
	switch err := errors.Join(errs...); {
	case total >= planned:
	case err != nil:
		f.Result = providers.FindingUnknown
		f.Fix = "Repair the hosts that could not be read, and run doctor again."
		f.Message += "; not counted: " + strings.ReplaceAll(err.Error(), "\n", "; ")
	default:
		f.Result = providers.FindingFailed
		f.Fix = "Free memory or pool space, add a host, use a smaller machine type, or lower the Pool's replicas or maxSurge."
	}
	return f
}

// room returns how many instances h can hold: the installation's existing ones, and as many of m as
// fit in its available memory. Disks are thin-provisioned, so the pool only has to pass checkFit.
func (p *Provider) room(ctx context.Context, h *host, m machine) (int, error) {
	var inv providers.Inventory
	free, err := readCapacity(p.client(ctx, h, h.link.Do), h.Pool)
	if err == nil {
		inv, err = p.listHost(ctx, h)
	}
	if err != nil || p.settings.checkFit(h.Name, free, m) != nil {
		return len(inv.Instances), err
	}
	return len(inv.Instances) + int((free.memory-p.settings.memoryReserve)/m.memory), nil //nolint:gosec // at most 2^40
}
