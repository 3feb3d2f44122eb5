package drift

import (
	"cmp"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

// maxCorrections limits how many statuses one sweep corrects. Each correction starts a new run of the proxy's workflow,
// which reads its instance. After an upgrade, every proxy needs one, and so many reads could exceed the backend's
// rate limit.
const maxCorrections = 100

// misreported returns a hint for each running proxy whose status has another type or place than the listing, except
// those whose keys are in hinted. Such a proxy has not drifted: it keeps its instance, and stays in service.
func misreported(proxies []Expected, listing providers.Inventory, hinted map[string]bool) (hints []addressedHint) {
	byID := instancesByID(listing)
	for _, e := range proxies {
		inst, found := byID[e.ID]
		if !found || e.Reported == nil || e.NotRunning || hinted[e.key()] {
			continue
		}
		corrected := withListed(*e.Reported, inst)
		if corrected == *e.Reported {
			continue
		}

		h := Hint{Proxy: e.key(), ID: e.ID, Reason: "is listed with a type or place that its status lacks"}
		h.Reported = corrected
		if len(hints) >= maxCorrections {
			h.Deferred = "other proxies are being corrected first"
		}
		hints = append(hints, addressedHint{to: e, hint: h})
	}
	return hints
}

// withListed returns shown with the type and the place of inst. What a listing leaves empty is unknown.
func withListed(shown v1.Placement, inst *providers.Instance) v1.Placement {
	shown.MachineType = cmp.Or(inst.MachineType, shown.MachineType)
	if inst.Region != "" || inst.Zone != "" {
		shown.Region = inst.Region
		shown.Zone = inst.Zone
	}
	return shown
}
