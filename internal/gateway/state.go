package gateway

import (
	"cmp"
	"slices"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/admission"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
	"github.com/egressfleet/egressfleet/internal/gateway/statestore"
)

// lateSessionWindow is far longer than the time between two late saves, so that each use of a sticky id is in one.
const lateSessionWindow = 10 * time.Second

// StateParts returns what the gateway keeps across a restart. Restore the fleet's view first, so that
// sticky ids find their exits.
func (g *Gateway) StateParts() []statestore.Part {
	return []statestore.Part{
		statestore.NewPart("sessions", g.saveSessions, func(saved balancer.SavedSessions) bool {
			if !saved.IsValid() {
				return false
			}
			g.balancer.RestoreSessions(saved)
			return true
		}),
		statestore.NewPart("bans", g.saveBans, func(bans []v1.Ban) bool {
			g.opts.Bans.Restore(bans)
			return true
		}),
		statestore.NewPart("pauses", g.savePauses, func(saved admission.SavedPauses) bool {
			g.admission.RestorePauses(saved)
			g.shareSavedPauses(saved)
			return true
		}),
		statestore.NewPart("statistics", g.saveStatistics, func(saved sitestats.Saved) bool {
			if !saved.IsValid() {
				return false
			}
			g.stats.Restore(saved)
			return true
		}).WithRevision(g.stats.Revision),
		statestore.NewPart("lapses", g.saveLapses, func(saved savedLapses) bool {
			g.dispatcher.recorder.unenforced.Restore(saved.Unenforced)
			g.dispatcher.recorder.unsigned.Restore(saved.Unsigned)
			return true
		}),
		g.opts.Ledger.StatePart(),
	}
}

func (g *Gateway) saveSessions(stage statestore.Stage) balancer.SavedSessions {
	if stage == statestore.Late {
		return g.balancer.SaveSessions(time.Now().Add(-lateSessionWindow))
	}
	return g.balancer.SaveSessions(time.Time{})
}

func (g *Gateway) saveBans(statestore.Stage) []v1.Ban {
	bans := g.opts.Bans.List().Items
	slices.SortFunc(bans, func(a, b v1.Ban) int { // or equal lists would be written again
		return cmp.Or(cmp.Compare(a.Domain, b.Domain), cmp.Compare(a.Exit, b.Exit))
	})
	return bans
}

func (g *Gateway) savePauses(statestore.Stage) admission.SavedPauses { return g.admission.SavePauses() }

func (g *Gateway) saveStatistics(stage statestore.Stage) sitestats.Saved {
	if stage == statestore.Periodic {
		return g.stats.Save()
	}
	return g.stats.Take()
}

// savedLapses is kept with the statistics, or a restart would show the same traffic without its warnings.
type savedLapses struct {
	Unenforced []sitestats.Lapse[v1.Limit]          `json:"unenforced,omitempty"`
	Unsigned   []sitestats.Lapse[v1.UnsignedReason] `json:"unsigned,omitempty"`
}

func (g *Gateway) saveLapses(statestore.Stage) savedLapses {
	return savedLapses{
		Unenforced: g.dispatcher.recorder.unenforced.List(""),
		Unsigned:   g.dispatcher.recorder.unsigned.List(""),
	}
}
