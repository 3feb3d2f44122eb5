package proxy

import (
	"strconv"
	"time"

	"go.temporal.io/sdk/workflow"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// A replay must issue the commands that its history holds, so every change to the commands is
// behind a version. A run takes the newest version when it starts and keeps it until it continues as
// new, within MaxRunAge.
//
// Only two versions have been released. To learn what the workflow does today, read State.version8
// and State.lacksDrain as false. The other branches serve the runs that release 0.1.0 started.
const (
	versionFirst  = 8  // release 0.1.0
	versionNewest = 12 // since release 0.2.0
)

// markerUpgrade is the value of the marker that upgradeFor records.
const markerUpgrade = 11

// changeID is the GetVersion change ID of a run's version.
const changeID = "round"

// pinVersion is called once, at the start of a run, never in a loop.
func pinVersion(ctx workflow.Context) workflow.Version {
	return workflow.GetVersion(ctx, changeID, versionFirst, versionNewest)
}

// setVersion adapts the state to the run's version.
//
// During a rolling upgrade a new worker can continue a run as new, and an old worker can start the
// next run. The old worker drops the fields that it does not know. A new worker that later replays
// that run does decode them, and would issue commands that the old one never did. So the fields of
// later versions are cleared here.
func (s *State) setVersion(v workflow.Version) {
	s.version8 = v == versionFirst
	s.lacksDrain = s.version8
	if s.version8 {
		s.Pool = ""
		s.Spec.AuthRef = nil
		s.Spec.DrainTimeout = ""
		s.Status.LoginDigest = ""
		s.DrainFrom = time.Time{}
		s.Status.DrainUntil = time.Time{}
		if s.Status.InstanceSpec != nil {
			s.Status.InstanceSpec.AuthRef = v1.SecretRef{}
		}
	}
}

// upgradeFor returns an applied spec as this run must see it.
//
// A run of version 8 may be sent a spec with authRef, drainTimeout or tls. Ignoring them until
// the run ends would leave a proxy without its login for days. The run therefore takes them at once,
// and continues as new before its next round, which makes that round the newest version's.
//
// An old worker that handled the same apply dropped those fields, and so must a replay of its history.
// A version marker tells the cases apart: only a new worker has written one. Each apply needs its own
// change ID, because the SDK caches the answer for an ID, and one run can hold an apply from an old
// worker followed by one from a new worker. Package patch does the same for later changes, but
// writes other markers than the ones in released histories.
func (e *entity) upgradeFor(ctx workflow.Context, spec v1.ProxySpec) v1.ProxySpec {
	needsUpgrade := spec.AuthRef != nil || spec.DrainTimeout != "" || spec.TLS != nil
	if !e.state.lacksDrain || !needsUpgrade {
		return spec
	}
	e.upgrades++
	id := "upgrade-" + strconv.Itoa(e.upgrades)
	handledByOldWorker := workflow.GetVersion(ctx, id, workflow.DefaultVersion, markerUpgrade) == workflow.DefaultVersion
	if handledByOldWorker {
		spec.AuthRef = nil
		spec.DrainTimeout = ""
		return spec
	}
	e.state.lacksDrain = false
	e.renew = true
	return spec
}
