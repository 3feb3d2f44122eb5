// Package adoption implements the activities that recover proxies from the marks on their instances.
package adoption

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/egressfleet/egressfleet/activities/instance"
	"github.com/egressfleet/egressfleet/activities/internal/invoke"
	"github.com/egressfleet/egressfleet/activities/ownership"
	"github.com/egressfleet/egressfleet/activities/payload"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/providers"
)

const maxConcurrentStarts = 8

// Activities restarts the workflows of instances that have lost theirs.
type Activities struct {
	Instances *instance.Activities
	Fleet     Fleet
}

// Fleet is the part of the fleet client that adoption needs.
type Fleet interface {
	ownership.Reader
	// FromMarks rebuilds a proxy from an instance's marks. The error names the unreadable mark.
	FromMarks(m Marks) (v1.Proxy, error)
	// Adopt starts the proxy's workflow. It returns ErrOwned if one already exists.
	Adopt(ctx context.Context, m Marks) error
}

// ErrOwned means that a workflow with the owner's name was started in the meantime.
var ErrOwned = errors.New("a workflow with that name already exists")

// Marks is the metadata stored on an instance, from which its proxy can be rebuilt.
type Marks struct {
	Provider, ID, UID, Owner, SpecMark string
	// Orphan allows adoption even if the owner has a closed workflow.
	Orphan bool
}

// Input is the input of AdoptInstances.
type Input struct {
	Provider string `json:"provider"`
	Plan     bool   `json:"plan,omitempty"` // dry run
	// Orphans also adopts instances that garbage collection would delete.
	Orphans bool `json:"orphans,omitempty"`
	// Contested holds the claim keys that more than one provider lists. See RollCall.
	Contested []string `json:"contested,omitempty"`
}

// AdoptReport is the result of AdoptInstances.
type AdoptReport struct {
	Provider  string   `json:"provider"`
	Listed    int      `json:"listed"`            // instances of this installation
	Omitted   []string `json:"omitted,omitempty"` // locations that could not be listed
	Owned     int      `json:"living,omitempty"`  // already have a running workflow
	Adoptable int      `json:"adoptable"`
	Adopted   int      `json:"adopted"`
	Orphans   int      `json:"orphans,omitempty"` // left to garbage collection
	Deleting  int      `json:"leaving,omitempty"` // being deleted by the backend
	// NotAdoptable counts the unowned instances that could not be adopted.
	NotAdoptable int `json:"left,omitempty"`
	// Findings lists failures first, then adoptable instances, then the rest. Unlisted counts the
	// entries dropped to limit the payload size.
	Findings []Finding `json:"claims,omitempty"`
	Unlisted int       `json:"unlisted,omitempty"`
}

// Finding is the outcome for one instance.
type Finding struct {
	ID        string    `json:"id"`
	UID       string    `json:"uid,omitempty"`
	Owner     string    `json:"owner,omitempty"`
	CreatedAt time.Time `json:"createdAt,omitzero"`
	// CloudInit is one of the CloudInit constants.
	CloudInit string `json:"cloudInit,omitempty"`
	Reason    string `json:"why"`
	Detail    string `json:"proof,omitempty"`
	Adopt     bool   `json:"adopt,omitempty"` // selected for adoption
	Adopted   bool   `json:"adopted,omitempty"`
	Error     string `json:"error,omitempty"` // why adoption failed
}

// AdoptInstances starts a proxy workflow for each instance that has none. It is idempotent. An
// error means that listing the instances or the proxies failed, and nothing was adopted.
func (a *Activities) AdoptInstances(ctx context.Context, in Input) (AdoptReport, error) {
	adopt := func(ctx context.Context, p providers.Provider) (AdoptReport, error) {
		ctx, cancel := invoke.SweepContext(ctx)
		defer cancel()
		all, err := invoke.List(ctx, in.Provider, p)
		if err != nil {
			return AdoptReport{}, err
		}
		owners, err := ownership.Load(ctx, a.Fleet, a.Instances.Installation, ownership.MinAge)
		if err != nil {
			return AdoptReport{}, err
		}
		r := &run{Activities: a, in: in, policy: policy{owners}, instances: all.Instances}
		r.decideAll(ctx)
		if !in.Plan {
			r.adoptAll(ctx)
		}
		report := r.report()
		report.Omitted = payload.SummarizeOmitted(all.Omitted)
		return report, nil
	}
	return invoke.Provider(ctx, a.Instances.Lookup, in.Provider, adopt)
}

// run holds the state of one AdoptInstances call.
type run struct {
	*Activities
	in        Input
	policy    policy
	instances []providers.Instance
	decisions []decision // parallel to instances
}

func (r *run) decideAll(ctx context.Context) {
	r.decisions = make([]decision, len(r.instances))
	claims := countClaims(r.instances, r.policy.Installation, r.in.Contested)
	var group errgroup.Group
	group.SetLimit(ownership.MaxConcurrentLookups)
	for i := range r.instances {
		group.Go(func() error {
			r.decisions[i] = r.decide(ctx, r.instances[i], claims)
			return nil
		})
	}
	_ = group.Wait()
}

// decide classifies an instance. It looks up the owner only if the marks are not conclusive.
func (r *run) decide(ctx context.Context, i providers.Instance, claims map[string]int) decision {
	spec, marksErr := r.Fleet.FromMarks(r.marks(i))
	cand := candidate{instance: i, marksErr: marksErr, conflict: describeConflict(i, claims)}
	d, decided := r.policy.decideFromMarks(cand)
	if !decided {
		owner, err := r.Fleet.Owner(ctx, i.Owner, i.UID)
		d = r.policy.decideFromOwner(cand, owner, err, r.in.Orphans)
	}
	d.cloudInit = cloudInitSource(spec.Spec.CloudInit, marksErr)
	return d
}

func (r *run) marks(i providers.Instance) Marks {
	return Marks{
		Provider: r.in.Provider, ID: i.ID, UID: i.UID, Owner: i.Owner, SpecMark: i.SpecMark, Orphan: r.in.Orphans,
	}
}

func (r *run) adoptAll(ctx context.Context) {
	var adopted atomic.Int64
	var group errgroup.Group
	group.SetLimit(maxConcurrentStarts)
	for i := range r.decisions {
		if r.decisions[i].outcome != outcomeAdopt {
			continue
		}
		group.Go(func() error {
			r.adopt(ctx, i)
			providers.Progress(ctx, adopted.Add(1), int64(len(r.decisions)), "instances adopted")
			return nil
		})
	}
	_ = group.Wait()
}

// adopt starts one proxy. If it loses a race with another starter, it reclassifies the instance.
func (r *run) adopt(ctx context.Context, n int) {
	i, d := r.instances[n], &r.decisions[n]
	log := providers.Logger(ctx).With(slog.String("id", i.ID), slog.String("uid", i.UID), slog.String("owner", i.Owner))
	err := ctx.Err()
	if err == nil {
		err = r.Fleet.Adopt(ctx, r.marks(i))
	}
	switch {
	case err == nil:
		d.adopted = true
		log.Info("instance adopted")
	case errors.Is(err, ErrOwned):
		owner, lookupErr := r.Fleet.Owner(ctx, i.Owner, i.UID)
		cloudInit := d.cloudInit
		*d = r.policy.decideFromOwner(candidate{instance: i}, owner, lookupErr, false)
		d.cloudInit = cloudInit
		log.Info("instance already has an owner", slog.String("why", d.reason))
	default:
		d.errText = plaintext.Truncate(fmt.Sprintf("not adopted: %s; it is safe to retry", err), payload.MaxDetail)
		log.Warn("failed to adopt instance", slog.String("error", d.errText))
	}
}
