package main

import (
	"fmt"

	"github.com/egressfleet/egressfleet/providers"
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
	Violations                                                  []string
}

func (v result) passed() bool {
	return v.Duplicates+v.Instances+v.Disks+v.Firewalls+v.Unsettled == 0
}

func (v *result) note(count *int, format string, args ...any) {
	*count++
	v.Violations = append(v.Violations, fmt.Sprintf(format, args...))
}

// evaluate checks the scenario's invariants.
func evaluate(e observations) (v result) {
	v.Proxies = e.Proxies
	for _, h := range gcefake.Doubles(e.History, providers.MarkUID) {
		v.note(&v.Duplicates, "duplicate: %s/%s of %s", h.Zone, h.Name, h.Labels[providers.MarkUID])
	}
	for _, line := range e.Unsettled {
		v.note(&v.Unsettled, "not settled: %s", line)
	}
	for _, name := range e.Instances {
		v.note(&v.Instances, "leaked instance: %s", name)
	}
	for _, name := range e.Disks {
		v.note(&v.Disks, "leaked disk: %s", name)
	}
	for _, name := range e.Firewalls {
		v.note(&v.Firewalls, "leaked firewall: %s", name)
	}
	if e.Proxies > 0 {
		v.CallsPerProxy = float64(e.Calls) / float64(e.Proxies)
	}
	return v
}
