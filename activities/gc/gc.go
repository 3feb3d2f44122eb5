// Package gc implements the activities that delete orphans: resources that no proxy owns.
package gc

import (
	"cmp"
	"context"
	"time"

	"github.com/egressfleet/egressfleet/activities/instance"
	"github.com/egressfleet/egressfleet/activities/internal/invoke"
	"github.com/egressfleet/egressfleet/activities/ownership"
	"github.com/egressfleet/egressfleet/activities/payload"
	"github.com/egressfleet/egressfleet/providers"
)

// Activities finds and deletes orphaned resources.
type Activities struct {
	Instances *instance.Activities
	// Names returns the configured providers.
	Names  func() []string
	Owners ownership.Reader
	// HasSecondCopy, if not nil, reports whether another installation of the same name seems to be running. Its
	// instances look like orphans, so only a forced sweep deletes any.
	HasSecondCopy func(context.Context) bool
	// MayHaveSecondCopy, if not nil, is like HasSecondCopy for one provider. It must report true if it cannot tell.
	MayHaveSecondCopy func(ctx context.Context, provider string) bool
	// Metrics may be nil.
	Metrics *SweepMetrics
}

// Input is the input of SweepOrphans. Unproven also deletes resources whose UID Temporal has no
// record of.
type Input struct {
	Provider string        `json:"provider"`
	Plan     bool          `json:"plan,omitempty"`  // dry run
	Force    bool          `json:"force,omitempty"` // ignore the delete limit
	Unproven bool          `json:"includeUnproven,omitempty"`
	MinAge   time.Duration `json:"minAge,omitempty"` // defaults to ownership.MinAge
	// Everything also lists the resources that are owned or too new to collect.
	Everything bool `json:"everything,omitempty"`
}

// SweepReport is the result of SweepOrphans. It counts the listed resources by verdict:
// too new to collect, owned, orphaned, or of uncertain ownership.
type SweepReport struct {
	Provider  string   `json:"provider"`
	Listed    int      `json:"listed"`            // this installation's instances and leftovers
	Omitted   []string `json:"omitted,omitempty"` // locations that could not be listed
	TooNew    int      `json:"young,omitempty"`
	Owned     int      `json:"living,omitempty"`
	Orphans   int      `json:"convicts"`
	Deleted   int      `json:"deleted"`
	Uncertain int      `json:"doubts"`
	// Findings lists the orphans, then the uncertain resources. Unlisted counts the entries
	// dropped to limit the payload size.
	Findings []Finding `json:"findings,omitempty"`
	Unlisted int       `json:"unlisted,omitempty"`
	// Unowned counts the instances that keep running without a proxy, by machine type. An empty type is the
	// provider's default.
	Unowned map[string]int `json:"unowned,omitempty"`
	// Refused is set if orphans were kept because the delete limit was exceeded.
	Refused string `json:"refused,omitempty"`
}

// Finding is the outcome for one resource. Reason is a code, Detail explains it, and IsOrphan
// marks an orphan.
type Finding struct {
	ID        string    `json:"id"`
	Kind      string    `json:"kind"`
	UID       string    `json:"uid,omitempty"`
	Owner     string    `json:"owner,omitempty"`
	CreatedAt time.Time `json:"createdAt,omitzero"`
	Reason    string    `json:"why"`
	Detail    string    `json:"proof,omitempty"`
	IsOrphan  bool      `json:"convict,omitempty"`
	Deleted   bool      `json:"deleted,omitempty"`
	Error     string    `json:"error,omitempty"` // why the delete failed
}

// ProviderNames returns the providers configured on this worker.
func (a *Activities) ProviderNames(context.Context) ([]string, error) { return a.Names(), nil }

// SweepOrphans deletes a provider's proven orphans. An error means that listing the resources or
// the proxies failed, and nothing was deleted.
func (a *Activities) SweepOrphans(ctx context.Context, in Input) (SweepReport, error) {
	sweep := func(ctx context.Context, p providers.Provider) (SweepReport, error) {
		ctx, cancel := invoke.SweepContext(ctx)
		defer cancel()
		endTurn := a.Instances.SweepTurns.Await(ctx, in.Provider)
		defer endTurn()

		all, err := invoke.List(ctx, in.Provider, p)
		if err != nil {
			return SweepReport{}, err
		}
		owners, err := ownership.Load(ctx, a.Owners, a.Instances.Installation, cmp.Or(in.MinAge, ownership.MinAge))
		if err != nil {
			return SweepReport{}, err
		}

		s := &sweeper{Activities: a, in: in, provider: p, resources: resourcesOf(all), policy: policy{
			Snapshot: owners, now: time.Now(), provider: in.Provider, unproven: in.Unproven,
			duplicates: duplicatesOf(all.Instances, owners.Installation),
		}}
		s.decideAll(ctx)
		s.spareSecondCopy(ctx)
		endTurn() // deletes may take minutes

		report := s.collect(ctx, all.Instances)
		report.Omitted = payload.SummarizeOmitted(all.Omitted)
		if !in.Plan {
			a.Metrics.observe(report)
		}
		return report, nil
	}
	return invoke.Provider(ctx, a.Instances.Lookup, in.Provider, sweep)
}
