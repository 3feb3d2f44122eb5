package activities

import (
	"cmp"
	"fmt"
	"slices"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

// Reasons for not adopting an instance, in addition to those in package ownership.
const (
	WhyUnreadable   = "Unreadable"   // a mark cannot be read
	WhyContested    = "Contested"    // another instance has the same owner or UID
	WhyBeingDeleted = "BeingDeleted" // the backend is deleting it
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

type adoptDecision struct {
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

// decideFromMarks returns a decision and true if no owner lookup is needed.
func (b policy) decideFromMarks(c candidate) (adoptDecision, bool) {
	i := c.instance
	switch {
	case i.Installation != b.installation:
		return adoptDecision{outcome: outcomeForeign, reason: whyForeign}, true
	case i.UID == "":
		return adoptDecision{outcome: outcomeSkipped, reason: WhyNoUID, detail: "it has no UID mark"}, true
	case b.living[i.UID]:
		return adoptDecision{outcome: outcomeOwned, reason: whyListed}, true
	case i.Owner == "":
		return adoptDecision{outcome: outcomeSkipped, reason: WhyNoOwner, detail: "it has no owner mark"}, true
	case !validOwner(i.Owner):
		return adoptDecision{
			outcome: outcomeSkipped, reason: WhyUnreadable,
			detail: fmt.Sprintf("owner mark: %.80q must be <namespace>/<name>, both DNS labels", i.Owner),
		}, true
	default:
		return adoptDecision{}, false
	}
}

func validOwner(mark string) bool {
	_, _, ok := v1.NamesOf(mark)
	return ok
}

// decideFromOwner classifies an instance by its owner's workflow. Orphans are adopted only if
// includeOrphans is set.
func (b policy) decideFromOwner(c candidate, o OwnerState, lookupErr error, includeOrphans bool) adoptDecision {
	if lookupErr != nil {
		return adoptDecision{outcome: outcomeSkipped, reason: WhyNotAsked, detail: lookupErr.Error()}
	}
	i := c.instance
	r := b.Classify(resource{i.ID, kindInstance, i.UID, i.Installation, i.Owner, i.CreatedAt}, o)
	out := adoptDecision{reason: r.Reason, detail: r.Detail}
	switch {
	case r.Reason == whyRuns:
		out.outcome = outcomeOwned
		return out
	case r.Reason == WhyNotPublished:
		out.outcome = outcomeSkipped
		return out
	case o.Running: // the name is taken by a proxy with another UID
		out.outcome = outcomeOrphan
		return out
	case r.Reason != WhyAdoptable && !includeOrphans:
		out.outcome = outcomeOrphan
		return out
	}
	return c.decideUnowned(out)
}

func (c candidate) decideUnowned(d adoptDecision) adoptDecision {
	switch {
	case c.instance.Deleting:
		return adoptDecision{outcome: outcomeDeleting, reason: WhyBeingDeleted, detail: "the backend is deleting it"}
	case c.marksErr != nil:
		return adoptDecision{outcome: outcomeSkipped, reason: WhyUnreadable, detail: c.marksErr.Error()}
	case c.conflict != "":
		// Adopting either instance would orphan the other, which may be the right one.
		return adoptDecision{outcome: outcomeSkipped, reason: WhyContested, detail: c.conflict}
	default:
		d.outcome = outcomeAdopt
		return d
	}
}

// countClaims counts the uses of each claim key, ignoring instances that are being deleted.
func countClaims(all []providers.Instance, installation string, contested []string) map[string]int {
	claims := map[string]int{}
	for _, c := range contested {
		claims[c]++
	}
	for _, i := range all {
		if i.Installation != installation || i.Deleting {
			continue
		}
		for _, c := range claimKeys(i) {
			claims[c]++
		}
	}
	return claims
}

// describeConflict returns "" unless another instance has the same owner or UID.
func describeConflict(i providers.Instance, claims map[string]int) string {
	if !slices.ContainsFunc(claimKeys(i), func(c string) bool { return claims[c] > 1 }) {
		return ""
	}
	return fmt.Sprintf("another instance also has owner %s or UID %s; "+
		"delete the unwanted one at its backend", i.Owner, i.UID)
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
func (c *run) report() AdoptReport {
	r := AdoptReport{Provider: c.in.Provider}
	var findings []Claim
	var order []int
	for n, d := range c.decisions {
		r.count(d)
		if d.outcome == outcomeForeign || d.outcome == outcomeOwned {
			continue
		}
		order = append(order, n)
	}
	rank := func(n int) int {
		d := c.decisions[n]
		return slices.Index([]bool{d.outcome == outcomeSkipped || d.errText != "", d.outcome == outcomeAdopt, true}, true)
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(rank(a), rank(b)) })
	for _, n := range order {
		i, d := c.instances[n], c.decisions[n]
		findings = append(findings, Claim{
			ID: i.ID, UID: i.UID, Owner: i.Owner, CreatedAt: i.CreatedAt, CloudInit: d.cloudInit,
			Why: d.reason, Proof: cutTo(d.detail, proofKept), Adopt: d.outcome == outcomeAdopt,
			Adopted: d.adopted, Error: d.errText,
		})
	}
	budget := ReportBudget()
	r.Claims = Take(&budget, findings)
	r.Unlisted = len(findings) - len(r.Claims)
	return r
}

func (r *AdoptReport) count(d adoptDecision) {
	if d.outcome == outcomeForeign {
		return
	}
	r.Listed++
	switch d.outcome {
	case outcomeOwned:
		r.Living++
	case outcomeOrphan:
		r.Orphans++
	case outcomeDeleting:
		r.Leaving++
	case outcomeAdopt:
		r.Adoptable++
		if d.adopted {
			r.Adopted++
		}
	case outcomeSkipped, outcomeForeign:
		r.Left++
	}
}
