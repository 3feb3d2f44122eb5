package gcpfaults

import (
	"fmt"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/chaos/scenario"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
)

// observations are the input of evaluate.
type observations struct {
	Proxies   int
	Unsettled []string // conditions that were not met in time
	History   []gcefake.Happening
	Instances []string // left after all proxies were deleted, like Disks and Firewalls
	Disks     []string
	Firewalls []string
	Calls     int
}

// result counts violations by kind and has one message for each.
type result struct {
	Proxies, Duplicates, Instances, Disks, Firewalls, Unsettled int
	CallsPerProxy                                               float64
	Violations                                                  scenario.Violations
}

func (res result) passed() bool {
	return res.Duplicates+res.Instances+res.Disks+res.Firewalls+res.Unsettled == 0
}

// evaluate checks the scenario's invariants.
func evaluate(o observations) (res result) {
	res.Proxies = o.Proxies
	for _, h := range gcefake.Doubles(o.History, providers.MarkUID) {
		res.Violations.Addf(&res.Duplicates, "duplicate: %s/%s of %s", h.Zone, h.Name, h.Labels[providers.MarkUID])
	}
	for _, line := range o.Unsettled {
		res.Violations.Addf(&res.Unsettled, "not settled: %s", line)
	}
	for _, name := range o.Instances {
		res.Violations.Addf(&res.Instances, "leaked instance: %s", name)
	}
	for _, name := range o.Disks {
		res.Violations.Addf(&res.Disks, "leaked disk: %s", name)
	}
	for _, name := range o.Firewalls {
		res.Violations.Addf(&res.Firewalls, "leaked firewall: %s", name)
	}
	if o.Proxies > 0 {
		res.CallsPerProxy = float64(o.Calls) / float64(o.Proxies)
	}
	return res
}

func (res result) report(missingFaults []string) scenario.Report {
	return scenario.Report{
		InvariantsHold: res.passed(), Violations: res.Violations, Gaps: missingFaults,
		Summary: fmt.Sprintf(
			"gcp: proxies=%d duplicates=%d leaked_instances=%d leaked_disks=%d leaked_firewalls=%d calls_per_proxy=%.1f",
			res.Proxies, res.Duplicates, res.Instances, res.Disks, res.Firewalls, res.CallsPerProxy),
	}
}
