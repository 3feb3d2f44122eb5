package gcefake

import (
	"fmt"
	"slices"
	"strings"

	"cloud.google.com/go/compute/apiv1/computepb"
	"google.golang.org/protobuf/proto"
)

// quotaKey identifies a quota. An empty region means project-wide.
type quotaKey struct{ project, region, metric string }

// defaultQuotas are high enough for large fleets. A new project has far lower ones.
// https://cloud.google.com/compute/resource-usage
func defaultQuotas() map[string]float64 {
	return map[string]float64{
		"CPUS": 2400, "INSTANCES": 6000, "IN_USE_ADDRESSES": 2300,
		"DISKS_TOTAL_GB": 102400, "SSD_TOTAL_GB": 102400, "HDB_TOTAL_GB": 102400,
	}
}

// SetQuota sets a regional limit, or a project-wide one if region is "".
func (s *Server) SetQuota(project, region, metric string, limit float64) {
	s.lockAndAdvance()
	defer s.mu.Unlock()
	s.resources.limits[quotaKey{project, region, metric}] = limit
}

func (s *Server) limit(project, region, metric string) float64 {
	if l, ok := s.resources.limits[quotaKey{project, region, metric}]; ok {
		return l
	}
	return defaultQuotas()[metric]
}

// usage returns the current use of a quota. Stopped instances count as instances but use no CPUs
// or ephemeral addresses.
// https://cloud.google.com/compute/resource-usage
func (s *Server) usage(project, region, metric string) (used float64) {
	counts := func(k key) bool {
		zone, _ := cutScope(k.scope, "zones/")
		return k.project == project && (region == "" || regionOf(zone) == region)
	}
	if strings.HasSuffix(metric, "_GB") {
		for k, d := range s.resources.disks { // attached or not
			if counts(k) {
				used += d.usage(metric)
			}
		}
		return used
	}
	for k, i := range s.resources.instances {
		if counts(k) {
			used += s.instanceUsage(i, metric)
		}
	}
	return used
}

// usage returns the disk's size in GB if its type counts towards metric.
func (d *disk) usage(metric string) float64 {
	var own string
	switch base(d.msg.GetType()) {
	case "pd-standard":
		own = "DISKS_TOTAL_GB"
	case "pd-balanced", "pd-ssd", "pd-extreme":
		own = "SSD_TOTAL_GB"
	case "hyperdisk-balanced":
		own = "HDB_TOTAL_GB"
	}
	if metric != own {
		return 0
	}
	return float64(d.msg.GetSizeGb())
}

func (s *Server) instanceUsage(i *instance, metric string) float64 {
	stopped := i.inState(Terminated, Stopped, Suspended)
	switch {
	case metric == "INSTANCES":
		return 1
	case metric == "CPUS" && !stopped:
		machineType := base(i.msg.GetMachineType())
		if isSharedCore(machineType) { // a recorded region with four e2-small has a usage of 4
			return 1
		}
		return float64(s.resources.machines[machineType])
	case metric == "IN_USE_ADDRESSES" && !stopped:
		n := 0
		for _, nic := range i.msg.GetNetworkInterfaces() {
			n += len(nic.GetAccessConfigs())
		}
		return float64(n)
	}
	return 0
}

// overQuota returns the operation's failure if adding i and its disks would exceed a regional
// quota, or nil.
func (c *call) overQuota(i *instance, disks []*disk) *Failure {
	region := regionOf(c.zone())
	for _, metric := range metrics() {
		limit, needed := c.limit(c.project, region, metric), c.instanceUsage(i, metric)
		for _, d := range disks {
			needed += d.usage(metric)
		}
		if needed == 0 || c.usage(c.project, region, metric)+needed <= limit {
			continue
		}
		f := Failed("op-quota", c.project, c.zone(), c.name)
		f.Error = &computepb.Error{Errors: []*computepb.Errors{{
			Code:    proto.String("QUOTA_EXCEEDED"),
			Message: proto.String(fmt.Sprintf("Quota '%s' exceeded.  Limit: %.1f in region %s.", metric, limit, region)),
		}}}
		return &f
	}
	return nil
}

func metrics() []string {
	var names []string
	for metric := range defaultQuotas() {
		names = append(names, metric)
	}
	slices.Sort(names)
	return names
}

// quotas returns the quota list for regions.get and projects.get.
func (s *Server) quotas(project, region string) []*computepb.Quota {
	var out []*computepb.Quota
	for _, metric := range metrics() {
		out = append(out, &computepb.Quota{
			Metric: proto.String(metric), Limit: proto.Float64(s.limit(project, region, metric)),
			Usage: proto.Float64(s.usage(project, region, metric)),
		})
	}
	return out
}
