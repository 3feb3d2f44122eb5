package fleet

import (
	"context"
	"errors"
	"fmt"
	"time"
	"uuid"

	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/workflow/v1"

	"github.com/egressfleet/egressfleet/activities/ownership"
	"github.com/egressfleet/egressfleet/api/fleet/visibility"
	"github.com/egressfleet/egressfleet/workflows/installation"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// OpenUIDs returns the UIDs of all open proxies. It is eventually consistent.
func (c *Client) OpenUIDs(ctx context.Context) (map[string]bool, error) {
	uids := map[string]bool{}
	for info, err := range c.reader.Scan(ctx, visibility.OpenRuns("")) {
		if err != nil {
			return nil, err
		}
		if p, err := c.reader.Proxy(info); err == nil {
			uids[p.Metadata.UID] = true
		} else {
			uids[visibility.FirstRunID(info)] = true
		}
	}
	return uids, nil
}

// workflowIDOfOwner checks an owner mark, which comes from a backend and goes into queries.
func workflowIDOfOwner(owner string) (string, error) {
	id := proxy.IDPrefix("") + owner
	if _, _, err := proxy.NamesOf(id); err != nil {
		return "", fmt.Errorf("owner mark: %w", err)
	}
	return id, nil
}

// Owner reads the latest workflow of owner, a namespace/name, and reports whether the proxy with
// the given UID has closed. It is strongly consistent.
func (c *Client) Owner(ctx context.Context, owner, uid string) (ownership.State, error) {
	id, err := workflowIDOfOwner(owner)
	if err != nil {
		return ownership.State{}, err
	}

	latest, err := c.describeLatest(ctx, id)
	if errors.Is(err, ErrNotFound) {
		return ownership.State{}, nil
	}
	if err != nil {
		return ownership.State{}, err
	}

	info := latest.GetWorkflowExecutionInfo()
	open := isOpen(info)
	state := ownership.State{Found: true, Running: open, UID: c.publishedUID(info), Status: info.GetStatus().String()}
	switch {
	case open:
		state.Provider, state.InstanceID = c.instanceInUse(info)
		if isAnother := state.UID != "" && state.UID != uid; isAnother {
			state.Ended, err = c.hasFirstRun(ctx, id, uid)
		}
	case info.GetStatus() == enums.WORKFLOW_EXECUTION_STATUS_CONTINUED_AS_NEW: // another run follows
	case state.UID == uid || info.GetFirstRunId() == uid:
		state.Ended = true
	default:
		state.Ended, err = c.hasFirstRun(ctx, id, uid)
	}
	if err != nil {
		return ownership.State{}, err
	}
	return state, nil
}

// hasFirstRun reports whether Temporal has the run that gave a proxy its UID. If another proxy has taken the name
// since, that proves that this one has ended.
func (c *Client) hasFirstRun(ctx context.Context, id, uid string) (bool, error) {
	if _, err := uuid.Parse(uid); err != nil { // not a run ID; a start may name any UID
		return false, nil
	}
	first, err := c.describe(ctx, id, uid)
	if errors.Is(err, ErrNotFound) {
		return false, nil
	}
	return first.GetFirstRunId() == uid, err
}

// instanceInUse returns the instance of a settled proxy, and empty strings for any other.
func (c *Client) instanceInUse(info *workflow.WorkflowExecutionInfo) (provider, id string) {
	p, err := c.reader.Memo(info)
	if err != nil || !p.Settled() {
		return "", ""
	}
	return p.Spec.Provider, p.Status.ProviderID
}

// publishedUID returns the UID in the workflow's memo, or "" if none is published yet. Until
// then the UID is the first run ID, except during adoption.
func (c *Client) publishedUID(info *workflow.WorkflowExecutionInfo) string {
	p, err := c.reader.Memo(info)
	if err != nil {
		return ""
	}
	return p.Metadata.UID
}

// InstallationTime returns the installation's creation time, or the zero time if it is unknown.
func (c *Client) InstallationTime(ctx context.Context) (time.Time, error) {
	info, err := c.describe(ctx, installation.WorkflowID(c.installation), "")
	switch {
	case errors.Is(err, ErrNotFound):
		return time.Time{}, nil
	case err != nil:
		return time.Time{}, err
	case !isOpen(info):
		return time.Time{}, nil // the record was terminated
	default:
		return info.GetStartTime().AsTime(), nil
	}
}
