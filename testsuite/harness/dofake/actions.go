package dofake

import (
	"cmp"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/harness/restfake"
)

const (
	statusNew    = "new"
	statusActive = "active"

	// bootSteps is the length of a boot. A Droplet has its address after the first step.
	bootSteps = 2
)

// An action has no field for the reason of an error.
type action struct {
	id                 int64
	kind, status       string
	droplet            *droplet
	started, completed time.Time
}

func (s *Server) begin(kind string, d *droplet, now time.Time) *action {
	a := &action{id: s.nextID(), kind: kind, status: "in-progress", droplet: d, started: now}
	s.actions = append(s.actions, a)
	return a
}

func (d *droplet) booting() bool { return d.step < bootSteps }

// progress applies the changes to a Droplet that are driven by time.
func (s *Server) progress(d *droplet, now time.Time) {
	if d.gone {
		return
	}
	if due := d.created.Add(s.opts.TagDelay); d.tagged.IsZero() && !s.taggingStopped && !now.Before(due) {
		s.applyTags(d, slices.MaxFunc([]time.Time{due, s.taggingResumed}, time.Time.Compare))
	}
	boot := s.opts.BootTime
	for boot > 0 && d.booting() && now.Sub(d.created) >= boot*time.Duration(d.step+1)/bootSteps {
		s.advance(d)
	}
	if !d.deleted.IsZero() && now.Sub(d.deleted) >= s.opts.DeleteTime {
		d.gone, d.destroy.status, d.destroy.completed = true, "completed", now
	}
}

// read renders a Droplet, and advances a boot that is driven by reads.
func (s *Server) read(d *droplet) object {
	rendered := s.render(d)
	if s.opts.BootTime == 0 && d.booting() {
		s.advance(d)
	}
	return rendered
}

func (s *Server) advance(d *droplet) {
	if d.step++; d.booting() {
		return
	}
	d.status, d.create.status, d.create.completed = statusActive, "completed", s.opts.Now()
	if d.failure != nil {
		d.status, d.create.status, d.gone = cmp.Or(d.failure.Status, statusNew), "errored", d.failure.Remove
	}
}

// listActions lists the actions of one Droplet or of all. Only the second includes deleted Droplets.
// The order is open; here the newest comes first.
func (s *Server) listActions(r request) response {
	one := r.PathValue("id") != ""
	if one && s.byID(r.ID()) == nil {
		return notFound()
	}
	found := filter(s.actions, func(a *action) bool { return !one || a.droplet.id == r.ID() })
	slices.Reverse(found)
	return list(r, "actions", found, func(a *action) object {
		rendered := object{
			"id": a.id, "type": a.kind, "status": a.status, "resource_id": a.droplet.id, "resource_type": "droplet",
			"started_at": restfake.Timestamp(a.started), "completed_at": nil,
			"region": s.renderRegion(regionOf(a.droplet.Region)), "region_slug": a.droplet.Region,
		}
		if !a.completed.IsZero() {
			rendered["completed_at"] = restfake.Timestamp(a.completed)
		}
		return rendered
	})
}
