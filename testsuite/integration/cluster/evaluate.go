//go:build linux

package main

import (
	"fmt"
	"slices"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
)

// observations are the input of evaluate.
type observations struct {
	Proxies, Kills int
	Adopted        int      // proxies recovered after the database loss
	Restored       int      // proxies newer than the backup that were recovered
	Mismatches     []string // expectations that were not met within settleTimeout
	Collected      int      // instances deleted by GC after the loss
	Touched        []string // backend changes between the loss and the end of adoption
	Gaps           []string // situations that the run failed to exercise
	History        []gcefake.Happening
	Leaked         []string // instances left after all proxies were deleted
	FailedTasks    []string // workflow tasks that failed after the kill phase
}

// result counts violations and has one message for each.
type result struct {
	Lost, Duplicates int
	Violations       []string
}

func (res *result) addf(format string, args ...any) {
	res.Violations = append(res.Violations, fmt.Sprintf(format, args...))
}

// minKills covers both replicas of the server, the worker and the API.
const minKills = 6

// evaluate checks the suite's invariants.
func evaluate(o observations) (res result) {
	for _, line := range o.Mismatches {
		res.Lost++
		res.addf("lost: %s", line)
	}
	for _, h := range gcefake.Doubles(o.History, providers.MarkUID) {
		res.Duplicates++
		res.addf("duplicate: %s/%s of %s", h.Zone, h.Name, h.Labels[providers.MarkUID])
	}
	for _, item := range o.Leaked {
		res.addf("leaked: %s", item)
	}
	for _, item := range o.Touched {
		res.addf("changed after the loss: %s", item)
	}
	for _, tasks := range o.FailedTasks {
		res.addf("workflow tasks failed: %s", tasks)
	}
	if o.Collected > 0 {
		res.addf("GC deleted %d instances after the database loss", o.Collected)
	}
	if o.Adopted != o.Proxies {
		res.addf("%d of %d proxies were adopted", o.Adopted, o.Proxies)
	}
	if o.Restored != groupSize {
		res.addf("%d of %d proxies newer than the backup were adopted", o.Restored, groupSize)
	}
	for _, line := range o.Gaps {
		res.addf("insufficient coverage: %s", line)
	}
	if o.Kills < minKills {
		res.addf("insufficient coverage: %d kills, want at least %d", o.Kills, minKills)
	}
	return res
}

// compare returns the sorted differences between the expectations, the listed proxies and the
// names of the backend's instances.
func compare(expectations []expectation, listed []v1.Proxy, instances []string) (lines []string) {
	byName := map[string]v1.Proxy{}
	for _, p := range listed {
		byName[p.Metadata.Name] = p
	}
	used := 0
	for _, exp := range expectations {
		p, found := byName[exp.Name]
		delete(byName, exp.Name)
		if diff := exp.mismatch(p, found, instances); diff != "" {
			lines = append(lines, exp.Name+" "+diff)
		} else if exp.Exists {
			used++
		}
	}
	for name := range byName {
		lines = append(lines, name+" exists but was never requested")
	}
	if len(lines) == 0 && len(instances) != used {
		lines = append(lines, fmt.Sprintf("%d instances for %d proxies", len(instances), used))
	}
	slices.Sort(lines)
	return lines
}

// mismatch describes how p differs from the expectation, or returns "".
func (exp expectation) mismatch(p v1.Proxy, found bool, instances []string) string {
	instance := p.Status.ProviderID[strings.LastIndexByte(p.Status.ProviderID, '/')+1:]
	switch {
	case exp.Pending != "":
		return exp.Pending + " was never accepted"
	case found && !exp.Exists:
		return "exists but was deleted"
	case !found && exp.Exists:
		return "does not exist"
	case !exp.Exists:
		return ""
	case p.Spec.Port != exp.Port:
		return fmt.Sprintf("has port %d, want %d", p.Spec.Port, exp.Port)
	case p.Status.Phase != v1.PhaseRunning || p.Status.ObservedGeneration != p.Metadata.Generation:
		return fmt.Sprintf("is %s at generation %d of %d %v", p.Status.Phase, p.Status.ObservedGeneration,
			p.Metadata.Generation, p.Status.Conditions)
	case !slices.Contains(instances, instance):
		return "runs on " + p.Status.ProviderID + ", which the backend does not have"
	default:
		return ""
	}
}
