package gcp

import (
	"time"

	"cloud.google.com/go/compute/apiv1/computepb"

	"github.com/egressfleet/egressfleet/providers"
)

// observation is the instance and operation history of one name in one zone.
type observation struct {
	ref      instanceRef
	instance *computepb.Instance // nil after a 404
	history
}

// nameState is what an observation means for Create.
type nameState int

const (
	nameFree     nameState = iota // no instance and no running operation
	nameOwned                     // our instance exists
	nameForeign                   // another owner's instance exists
	nameDeleting                  // a delete is running
	namePending                   // an insert is running or not yet visible
	nameFailed                    // this attempt's insert failed
	nameSpent                     // this attempt created an instance that has since disappeared
)

func (s nameState) String() string {
	return [...]string{"free", "owned", "foreign", "deleting", "pending", "failed", "spent"}[s]
}

// intent identifies one create attempt in one zone.
type intent struct {
	holder    providers.Holder
	requestID string
}

// state classifies the observation. The outcome of earlier attempts does not block this one.
func (o observation) state(want intent, now time.Time) nameState {
	if o.instance != nil {
		return o.instanceState(want)
	}
	thisAttempt := o.insert != nil && o.insert.GetClientOperationId() == want.requestID
	switch {
	case o.deleting:
		return nameDeleting
	case o.inserting(now):
		return namePending
	case thisAttempt && o.insertFailure() != nil:
		return nameFailed
	case thisAttempt:
		return nameSpent // reusing the request ID would return the old operation
	}
	return nameFree
}

func (o observation) instanceState(want intent) nameState {
	if o.holder() != want.holder {
		return nameForeign
	}
	if o.deleting || o.instance.GetStatus() == "DEPROVISIONING" {
		return nameDeleting
	}
	return nameOwned
}

func (o observation) holder() providers.Holder {
	return holder(o.instance.GetLabels(), metadataMap(o.instance))
}

// stockoutTime returns when the latest insert failed with a stockout, or the zero time.
func (h history) stockoutTime() time.Time {
	if failure := h.insertFailure(); failure != nil && isStockout(failure) {
		return parseTime(h.insert.GetEndTime())
	}
	return time.Time{}
}

// step is Create's next action.
type step struct {
	state  nameState // nameFree: insert; namePending: wait; otherwise finish
	target observation
	others []observation // other zones in the same state
}

// planCreate picks the next step. observed is in order of preference, and soldOut holds the
// zones that rejected this call. To avoid duplicates, it inserts only if no zone has an instance
// or could still produce one.
func planCreate(observed []observation, soldOut map[string]bool, stateOf func(observation) nameState) step {
	byState := map[nameState][]observation{}
	for _, o := range observed {
		byState[stateOf(o)] = append(byState[stateOf(o)], o)
	}
	for _, state := range []nameState{nameForeign, nameOwned, nameDeleting, namePending, nameSpent} {
		if matches := byState[state]; len(matches) > 0 {
			return step{state: state, target: matches[0], others: matches[1:]}
		}
	}
	return nextZone(observed, soldOut, stateOf)
}

// nextZone returns the first zone that is not sold out, or a failure if there is none.
func nextZone(observed []observation, soldOut map[string]bool, stateOf func(observation) nameState) step {
	last := step{state: nameFailed}
	for _, o := range observed {
		switch state := stateOf(o); {
		case state == nameFailed && isStockout(o.insertFailure()):
			last = step{state: nameFailed, target: o}
		case state == nameFailed, state == nameFree && !soldOut[o.ref.zone]:
			return step{state: state, target: o}
		}
	}
	return last
}
