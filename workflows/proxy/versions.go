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
// To learn what the workflow does today, read every comparison of entity.version as if it were
// versionNewest, and State.beforeV9, beforeV10 and beforeV11 as false. The other branches serve the
// runs that older workers started.
const (
	versionFirst        = 1
	versionUnblock      = 2 // Hint.ProviderChanged retries a blocked proxy
	versionDeadlines    = 3 // deadlines, timed holds and skipCleanup
	versionOpenProxy    = 4 // the openProxy signal
	versionEagerPublish = 5 // changes are published during provider calls
	versionPrepare      = 6 // Prepare follows a Create that needs it
	versionChanged      = 7 // the ProxyChanged search attribute
	versionKeepWatch    = 8 // a delete does not cancel the steady watch
	// Spec marks and NotFound are verified, new instances wait for a probe, replacements wait
	// for their secret and back off, and labels count as a generation.
	versionVerified = 9
	versionMessages = 10 // reworded condition messages
	versionDrain    = 11 // drainTimeout and authRef; see upgradeFor
	versionPool     = 12 // members of Pools
	versionNewest   = versionPool
)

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
	s.beforeV9 = v < versionVerified
	s.beforeV10 = v < versionMessages
	s.beforeV11 = v < versionDrain
	if v < versionPool {
		s.Pool = ""
	}
	if v < versionDrain {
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
// A run from before version 11 may be sent a spec with authRef, drainTimeout or tls. Ignoring them until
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
	if !e.state.beforeV11 || !needsUpgrade {
		return spec
	}
	e.upgrades++
	id := "upgrade-" + strconv.Itoa(e.upgrades)
	handledByOldWorker := workflow.GetVersion(ctx, id, workflow.DefaultVersion, versionDrain) == workflow.DefaultVersion
	if handledByOldWorker {
		spec.AuthRef = nil
		spec.DrainTimeout = ""
		return spec
	}
	e.state.beforeV11 = false
	e.renew = true
	return spec
}
