package adoption

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/egressfleet/egressfleet/activities/ownership"
	"github.com/egressfleet/egressfleet/activities/payload"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/providers"
)

// Reasons for not adopting an instance, in addition to those in package ownership.
const (
	ReasonUnreadable   = "Unreadable"   // a mark cannot be read
	ReasonContested    = "Contested"    // another instance has the same owner or UID
	ReasonBeingDeleted = "BeingDeleted" // the backend is deleting it
)

// Values of Finding.CloudInit: how much of the user data can be recovered.
const (
	CloudInitNone   = "none"
	CloudInitSecret = "secret"      // a secretRef, read on demand
	CloudInitDigest = "digest only" // inline content, which marks do not store
)

type outcome string

const (
	outcomeAdopt    outcome = "adopt"
	outcomeOwned    outcome = "living"
	outcomeOrphan   outcome = "orphan"
	outcomeDeleting outcome = "leaving"
	outcomeSkipped  outcome = "left" // unowned, but cannot be adopted
	outcomeForeign  outcome = "foreign"
)

type decision struct {
	outcome        outcome
	reason, detail string
	cloudInit      string
	adopted        bool
	errText        string
}

// candidate is a listed instance that may need adopting.
type candidate struct {
	instance providers.Instance
	marksErr error  // set if its marks cannot be parsed
	conflict string // set if another instance has the same owner or UID
}

// policy decides which instances to adopt.
type policy struct{ ownership.Snapshot }

// decideFromMarks returns a decision and true if no owner lookup is needed.
func (p policy) decideFromMarks(c candidate) (decision, bool) {
	i := c.instance
	switch {
	case i.Installation != p.Installation:
		return decision{outcome: outcomeForeign, reason: ownership.ReasonForeign}, true
	case i.UID == "":
		return decision{outcome: outcomeSkipped, reason: ownership.ReasonNoUID, detail: "it has no UID mark"}, true
	case p.OpenUIDs[i.UID]:
		return decision{outcome: outcomeOwned, reason: ownership.ReasonListed}, true
	case i.Owner == "":
		return decision{outcome: outcomeSkipped, reason: ownership.ReasonNoOwner, detail: "it has no owner mark"}, true
	case !validOwner(i.Owner):
		return decision{
			outcome: outcomeSkipped, reason: ReasonUnreadable,
			detail: fmt.Sprintf("owner mark: %.80q must be <namespace>/<name>, both DNS labels", i.Owner),
		}, true
	default:
		return decision{}, false
	}
}

func validOwner(mark string) bool {
	_, _, ok := v1.NamesOf(mark)
	return ok
}

// decideFromOwner classifies an instance by its owner's workflow. Orphans are adopted only if
// includeOrphans is set.
func (p policy) decideFromOwner(c candidate, o ownership.State, lookupErr error, includeOrphans bool) decision {
	if lookupErr != nil {
		return decision{outcome: outcomeSkipped, reason: ownership.ReasonLookupFailed, detail: lookupErr.Error()}
	}
	i := c.instance
	owner := p.Classify(ownership.ResourceOf(i), o)
	out := decision{reason: owner.Reason, detail: owner.Detail}
	switch {
	case owner.Reason == ownership.ReasonRunning:
		out.outcome = outcomeOwned
		return out
	case owner.Reason == ownership.ReasonNotPublished:
		out.outcome = outcomeSkipped
		return out
	case o.Running: // the name is taken by a proxy with another UID
		out.outcome = outcomeOrphan
		return out
	case owner.Reason != ownership.ReasonAdoptable && !includeOrphans:
		out.outcome = outcomeOrphan
		return out
	}
	return c.decideUnowned(out)
}

func (c candidate) decideUnowned(d decision) decision {
	switch {
	case c.instance.Deleting:
		return decision{outcome: outcomeDeleting, reason: ReasonBeingDeleted, detail: "the backend is deleting it"}
	case c.marksErr != nil:
		return decision{outcome: outcomeSkipped, reason: ReasonUnreadable, detail: c.marksErr.Error()}
	case c.conflict != "":
		// Adopting either instance would orphan the other, which may be the right one.
		return decision{outcome: outcomeSkipped, reason: ReasonContested, detail: c.conflict}
	default:
		d.outcome = outcomeAdopt
		return d
	}
}

func cloudInitSource(c v1.CloudInit, marksErr error) string {
	switch {
	case marksErr != nil:
		return ""
	case c.SecretRef != nil:
		return CloudInitSecret
	case c.IsRedacted():
		return CloudInitDigest
	default:
		return CloudInitNone
	}
}

// report summarises the decisions. Owned instances are counted but not listed.
func (r *run) report() AdoptReport {
	out := AdoptReport{Provider: r.in.Provider}
	var findings []Finding
	var order []int
	for n, d := range r.decisions {
		out.count(d)
		if d.outcome == outcomeForeign || d.outcome == outcomeOwned {
			continue
		}
		order = append(order, n)
	}
	rank := func(n int) int {
		d := r.decisions[n]
		return slices.Index([]bool{d.outcome == outcomeSkipped || d.errText != "", d.outcome == outcomeAdopt, true}, true)
	}
	slices.SortStableFunc(order, func(a, p int) int { return cmp.Compare(rank(a), rank(p)) })
	for _, n := range order {
		i, d := r.instances[n], r.decisions[n]
		findings = append(findings, Finding{
			ID: i.ID, UID: i.UID, Owner: i.Owner, CreatedAt: i.CreatedAt, CloudInit: d.cloudInit,
			Reason: d.reason, Detail: plaintext.Truncate(d.detail, payload.MaxDetail), Adopt: d.outcome == outcomeAdopt,
			Adopted: d.adopted, Error: d.errText,
		})
	}
	budget := payload.NewBudget()
	out.Findings = payload.Take(&budget, findings)
	out.Unlisted = len(findings) - len(out.Findings)
	return out
}

func (r *AdoptReport) count(d decision) {
	if d.outcome == outcomeForeign {
		return
	}
	r.Listed++
	switch d.outcome {
	case outcomeOwned:
		r.Owned++
	case outcomeOrphan:
		r.Orphans++
	case outcomeDeleting:
		r.Deleting++
	case outcomeAdopt:
		r.Adoptable++
		if d.adopted {
			r.Adopted++
		}
	case outcomeSkipped, outcomeForeign:
		r.NotAdoptable++
	}
}
