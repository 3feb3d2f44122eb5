package members

import (
	"context"
	"time"

	"go.temporal.io/sdk/activity"
	"golang.org/x/sync/errgroup"

	"github.com/egressfleet/egressfleet/activities/internal/invoke"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/planner"
)

// applyTimeout bounds all applies of a batch, each of which needs the member's workflow to respond.
const applyTimeout = 30 * time.Second

// ChangeInput is the input of ChangeMembers.
type ChangeInput struct {
	Pool Ref `json:"pool"`
	// Template and Entries are set if there is anything to create or apply.
	Template v1.PoolTemplate      `json:"template,omitzero"`
	Entries  []v1.SpreadEntry     `json:"entries,omitempty"`
	Create   []planner.Assignment `json:"create,omitempty"`
	Apply    []planner.Assignment `json:"apply,omitempty"`
	Delete   []Removal            `json:"delete,omitempty"`
	// Reason, if set, replaces the cause of each Removal. Force and SkipCleanup apply to all.
	Reason      string `json:"reason,omitempty"`
	Force       bool   `json:"force,omitempty"`
	SkipCleanup bool   `json:"skipCleanup,omitempty"`
}

// Removal names a member to delete.
type Removal struct {
	Name  string        `json:"name"`
	UID   string        `json:"uid"`
	Cause planner.Cause `json:"cause,omitempty"`
	// Extendable lets gateways extend the member's drain. Without it, an extension that is under way ends.
	Extendable bool `json:"extendable,omitempty"`
}

// ChangeResult is the result of ChangeMembers.
type ChangeResult struct {
	// UIDs has one entry for each ChangeInput.Create. It is empty if the name was taken.
	UIDs []string `json:"uids,omitempty"`
}

// ChangeMembers deletes, creates and updates a batch of members. It is idempotent. A failed apply
// is not an error, because one unresponsive member must not hold up the Pool, which repeats it.
func (a *Activities) ChangeMembers(ctx context.Context, in ChangeInput) (ChangeResult, error) {
	ctx, stop := invoke.Heartbeat(ctx)
	defer stop()
	out := ChangeResult{UIDs: make([]string, len(in.Create))}
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(concurrency)
	for _, r := range in.Delete {
		group.Go(func() error {
			member := in.Pool.member(r.Name, r.UID)
			if r.Extendable {
				return a.Fleet.RetireMember(groupCtx, member, in.deletion(r).Reason)
			}
			return a.Fleet.DeleteMember(groupCtx, member, in.deletion(r), in.Force)
		})
	}
	for i, m := range in.Create {
		group.Go(func() (err error) {
			out.UIDs[i], err = a.Fleet.StartMember(groupCtx, in.proxy(m))
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return ChangeResult{}, err
	}
	a.applyAll(ctx, in)
	return out, nil
}

func (a *Activities) applyAll(ctx context.Context, in ChangeInput) {
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	var group errgroup.Group
	group.SetLimit(concurrency)
	for _, m := range in.Apply {
		group.Go(func() error { return a.Fleet.ApplyMember(ctx, in.proxy(m)) })
	}
	if err := group.Wait(); err != nil {
		activity.GetLogger(ctx).Warn("failed to update members; will retry", "pool", in.Pool.Name, "error", err)
	}
}

func (in ChangeInput) proxy(m planner.Assignment) v1.Proxy {
	p := v1.Proxy{Metadata: in.Pool.member(m.Name, m.UID), Spec: in.Template.MemberSpec(in.Entries[m.Entry])}
	p.Metadata.Labels = in.Template.Labels
	return p
}

func (in ChangeInput) deletion(r Removal) v1.Deletion {
	reason := string(r.Cause)
	if in.Reason != "" {
		reason = in.Reason
	}
	return v1.Deletion{Reason: "pool " + in.Pool.Name + ": " + reason, SkipCleanup: in.SkipCleanup}
}
