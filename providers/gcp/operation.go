package gcp

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"cloud.google.com/go/compute/apiv1/computepb"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// Operation types.
const (
	typeInsert = "insert"
	typeDelete = "delete"
	// typePreempted is recorded by Google when it preempts a spot instance.
	typePreempted = "compute.instances.preempted"
)

// history summarises the operations on one instance name.
type history struct {
	insert        *computepb.Operation // latest insert
	requestIDs    []string             // of all inserts
	deleted       *computepb.Operation // latest successful delete
	failedDeletes []*computepb.Operation
	deleting      bool // a delete is running
	preempted     bool // preempted since the latest insert
}

// parseHistory summarises ops, which may be in any order. It skips other targets, rather than
// rely on the API's filter.
func parseHistory(ref instanceRef, ops []*computepb.Operation) (h history) {
	var preempted *computepb.Operation
	for _, op := range ops {
		if !strings.HasSuffix(op.GetTargetLink(), "/"+ref.path("instances")) {
			continue
		}
		switch op.GetOperationType() {
		case typeInsert:
			h.insert = newer(h.insert, op)
			h.requestIDs = append(h.requestIDs, op.GetClientOperationId())
		case typeDelete:
			h.addDelete(op)
		case typePreempted:
			preempted = newer(preempted, op)
		}
	}
	h.preempted = preempted != nil &&
		(h.insert == nil || !parseTime(preempted.GetInsertTime()).Before(parseTime(h.insert.GetInsertTime())))
	return h
}

// addDelete counts a 404 as success, since one of two concurrent deletes ends that way.
func (h *history) addDelete(op *computepb.Operation) {
	switch f := failureOf(op); {
	case op.GetStatus() != computepb.Operation_DONE:
		h.deleting = true
	case f != nil && !f.notFound():
		h.failedDeletes = append(h.failedDeletes, op)
	default:
		h.deleted = newer(h.deleted, op)
	}
}

// deleteFailure returns the error of the instance's latest finished delete, or nil. Earlier instances of the same
// name have other IDs.
func (h history) deleteFailure(instanceID uint64) *failedOperation {
	var latest *computepb.Operation
	for _, op := range h.failedDeletes {
		if op.GetTargetId() == instanceID {
			latest = newer(latest, op)
		}
	}
	// A delete that has ended with 404 removed nothing itself, so it does not outdate a failure.
	hasSucceeded := h.deleted != nil && h.deleted.GetTargetId() == instanceID && failureOf(h.deleted) == nil
	if latest == nil || hasSucceeded {
		return nil
	}
	return failureOf(latest)
}

func newer(a, b *computepb.Operation) *computepb.Operation {
	if a == nil || parseTime(b.GetInsertTime()).After(parseTime(a.GetInsertTime())) {
		return b
	}
	return a
}

// parseTime returns the zero time for an invalid timestamp.
func parseTime(text string) time.Time {
	t, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return time.Time{}
	}
	return t.UTC()
}

// visibilityWindow is how long a 404 is distrusted after a successful insert. Compute Engine
// documents no read-after-write bound, so this is one drift sweep interval. Too short a window
// creates duplicates; too long a window delays noticing that a new instance vanished. A delete
// operation ends the window immediately.
const visibilityWindow = 2 * time.Minute

// inserting reports whether an insert is running or within visibilityWindow, with no later
// delete.
func (h history) inserting(now time.Time) bool {
	switch {
	case h.insert == nil || h.deletedSinceInsert():
		return false
	case h.insert.GetStatus() != computepb.Operation_DONE:
		return true
	case failureOf(h.insert) != nil:
		return false
	}
	return now.Sub(parseTime(h.insert.GetEndTime())) < visibilityWindow
}

// isSuperseded reports whether an insert before the latest had this request ID.
func (h history) isSuperseded(requestID string) bool {
	return slices.Contains(h.requestIDs, requestID) && h.insert.GetClientOperationId() != requestID
}

func (h history) deletedSinceInsert() bool {
	return h.insert != nil && h.deleted != nil &&
		!parseTime(h.deleted.GetInsertTime()).Before(parseTime(h.insert.GetInsertTime()))
}

// insertFailure returns the latest insert's error, unless a delete followed it.
func (h history) insertFailure() *failedOperation {
	if h.insert == nil || h.deletedSinceInsert() {
		return nil
	}
	return failureOf(h.insert)
}

// missingError returns the operation and error that Get reports after a 404. now is the local
// time; clock skew is small compared with visibilityWindow.
func missingError(h history, cleared bool, now time.Time) (op string, err error) {
	switch failed := h.insertFailure(); {
	case h.deleting:
		return providers.OpGet, providerkit.Transientf("the instance is no longer visible, but its delete is still running")
	case h.inserting(now):
		return providers.OpGet, providerkit.Transientf("the instance is not visible yet: its insert is %s",
			formatProgress(h.insert))
	case failed != nil && !cleared:
		return providers.OpCreate, failed
	}
	return providers.OpGet, providerkit.WithClass(providers.ErrNotFound, errors.New("instance not found"))
}

func formatProgress(op *computepb.Operation) string {
	return fmt.Sprintf("%s, %d %%", op.GetStatus(), op.GetProgress())
}
