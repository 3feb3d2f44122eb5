package gcp

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"cloud.google.com/go/compute/apiv1/computepb"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/diagnosis"
)

const quotaPage = "https://console.cloud.google.com/iam-admin/quotas"

// room is how many instances the tightest quota of a region or project holds.
type room struct {
	instances int
	reason    string // names that quota; empty if none applies
}

// roomIn returns the room under quotas. needs is what one instance uses by metric, and own counts the
// installation's instances there, whose use is the plan's own.
func roomIn(where string, quotas []*computepb.Quota, needs map[string]float64, own int) room {
	tightest := room{instances: math.MaxInt32}
	for _, q := range quotas {
		need := needs[q.GetMetric()]
		if need == 0 || q.GetLimit() < 0 { // -1 means unlimited
			continue
		}
		others := max(0, q.GetUsage()-float64(own)*need)
		if fits := max(0, math.Floor((q.GetLimit()-others)/need)); fits < float64(tightest.instances) {
			tightest = room{int(fits), fmt.Sprintf("%s in %s is %g, of which others use %g and each instance %g",
				q.GetMetric(), where, q.GetLimit(), others, need)}
		}
	}
	return tightest
}

// cpuQuota returns the regional quota that a machine type's CPUs count against, or "" if quotas does
// not list it. E2 and N1 share CPUS, and Spot VMs use PREEMPTIBLE_CPUS once it has been granted.
// https://cloud.google.com/compute/resource-usage#cpu_quota
func cpuQuota(machineType string, spot bool, quotas []*computepb.Quota) string {
	series, _, _ := strings.Cut(machineType, "-")
	metric := strings.ToUpper(series) + "_CPUS"
	if slices.Contains([]string{"e2", "n1", "f1", "g1", "custom"}, series) {
		metric = "CPUS"
	}
	listed := ""
	for _, q := range quotas {
		if spot && q.GetMetric() == "PREEMPTIBLE_CPUS" && q.GetLimit() > 0 {
			return q.GetMetric()
		}
		if q.GetMetric() == metric {
			listed = metric
		}
	}
	return listed
}

// quotaCPUs returns what a machine type uses of a CPU quota, or 0 if machine is nil. A shared-core type
// shows its guest two CPUs, but a recorded region with four e2-small has a usage of 4.
func quotaCPUs(machine *computepb.MachineType) int32 {
	if machine.GetIsSharedCpu() {
		return 1
	}
	return machine.GetGuestCpus()
}

// instanceNeeds returns what one instance uses of each quota.
func (s settings) instanceNeeds(cpuMetric string, cpus int32) map[string]float64 {
	needs := map[string]float64{"INSTANCES": 1, cpuMetric: float64(cpus)}
	if s.Addressing == addressingExternal {
		needs["IN_USE_ADDRESSES"] = 1
	}
	for _, metric := range diskQuotas(s.DiskType) {
		if strings.HasSuffix(metric, "_GB") {
			needs[metric] = float64(s.DiskSizeGb)
		}
	}
	return needs
}

// diagnoseQuota compares the instances wanted with the quotas of the zones' regions and of the
// project. machine is nil if it could not be read.
func (p *Provider) diagnoseQuota(
	ctx context.Context, want int, machineType string, machine *computepb.MachineType, zones []string,
) []providers.Finding {
	own, err := p.countByRegion(ctx)
	if err != nil {
		return []providers.Finding{unread(subjectQuota, err, "compute.instances.list", "instances list")}
	}

	var regions []string
	for _, zone := range zones {
		regions = appendNew(regions, regionOf(zone))
	}
	var rooms []room
	cpusKnown, ownInRegions := machine != nil, 0
	for _, name := range regions {
		region, err := p.api.getRegion(ctx, name)
		if err != nil {
			return []providers.Finding{unread(subjectQuota, err, "compute.regions.get", "regions describe "+name)}
		}
		metric := cpuQuota(machineType, p.settings.Spot, region.GetQuotas())
		cpusKnown, ownInRegions = cpusKnown && metric != "", ownInRegions+own[name]
		needs := p.settings.instanceNeeds(metric, quotaCPUs(machine))
		rooms = append(rooms, roomIn(name, region.GetQuotas(), needs, own[name]))
	}

	project, err := p.api.getProject(ctx)
	if err != nil {
		return []providers.Finding{unread(subjectQuota, err, "compute.projects.get", "project-info describe")}
	}
	global := roomIn("the project", project.GetQuotas(),
		map[string]float64{"CPUS_ALL_REGIONS": float64(quotaCPUs(machine))}, ownInRegions)

	findings := []providers.Finding{judgeQuota(want, rooms, global)}
	if !cpusKnown {
		findings = append(findings, providers.Finding{
			Subject: "CPU quota", Result: providers.FindingUnknown,
			Message: "the CPU quota of " + machineType + " could not be read",
			Fix:     "look it up at " + quotaPage,
		})
	}
	return findings
}

// judgeQuota only warns if the instances fit the regions together but not each of them, because
// the name of an instance decides its zone.
func judgeQuota(want int, regions []room, project room) providers.Finding {
	const fix = "request more at " + quotaPage + ", or lower the Pool's replicas or maxSurge"
	tightest := slices.MinFunc(regions, func(a, b room) int { return a.instances - b.instances })
	total := 0
	for _, r := range regions {
		total += min(r.instances, want)
	}
	shortfall := func(fits int, r room) string {
		return fmt.Sprintf("instances needed at once: %d, but there is room for %d: %s", want, fits, r.reason)
	}
	switch {
	case project.instances < want && project.instances <= total:
		return failed(subjectQuota, shortfall(project.instances, project), fix)
	case total < want:
		return failed(subjectQuota, shortfall(total, tightest), fix)
	case tightest.instances < want:
		return providers.Finding{
			Subject: subjectQuota, Result: providers.FindingWarning, Fix: fix,
			Message: fmt.Sprintf("the %d instances fit only if at most %d go to one region: %s",
				want, tightest.instances, tightest.reason),
		}
	}
	return diagnosis.Pass(subjectQuota, fmt.Sprintf("instances needed at once: %d, which the quotas allow", want))
}

// countByRegion counts the installation's instances that use CPUs and an address. Unlike Inventory, it
// changes no firewall rule.
func (p *Provider) countByRegion(ctx context.Context) (map[string]int, error) {
	all, err := p.api.listInstances(ctx, p.filter(), 0, p.toEntry)
	counts := map[string]int{}
	for _, found := range all.found {
		state := found.item.State
		if found.item.owned && (state == providers.StateRunning || state == providers.StateProvisioning) {
			counts[regionOf(found.zone)]++
		}
	}
	return counts, err
}
