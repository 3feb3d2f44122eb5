package proxy

import v1 "github.com/egressfleet/egressfleet/api/v1"

// The type, the region and the zone that a provider reports are not behind a version. Older workers drop them, and
// workers of all releases must replay each other's histories. So no command may depend on them, and digestOf leaves
// them out. They reach the memo in two ways:
//
//   - Those of a new instance are read together with its creation time, and are published with that.
//   - If they change alone, as after a resize, or were unknown to the worker that published last, the drift sweep finds
//     that the memo differs from the listing. Its hint brings the listed values and renews the run. The next run starts
//     by publishing everything, because nextInput forgets what was published.

// setReported stores the region, the zone and the type of the instance.
func (s *State) setReported(p v1.Placement) {
	s.Status.Region = p.Region
	s.Status.Zone = p.Zone
	s.Status.MachineType = p.MachineType
}

// takeReported stores what a hint says about the instance, unless that has been replaced since the listing.
func (s *State) takeReported(h Hint) {
	if h.InstanceID != "" && h.InstanceID == s.Status.ProviderID {
		s.setReported(h.Reported)
	}
}
