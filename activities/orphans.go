package activities

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/egressfleet/egressfleet/providers"
)

// MinAge is the default age below which a resource is never an orphan.
const MinAge = 10 * time.Minute

const (
	// MaxConcurrentLookups limits the concurrent calls of Reader.Owner in one sweep.
	asking = 8
	// MaxDetail limits the text of one list item, in bytes.
	proofKept   = 200
	listTimeout = 2 * time.Minute
)

// Activities finds and deletes orphaned resources.
type Orphans struct {
	Instances *Instances
	// Names returns the configured providers.
	Names  func() []string
	Owners Owners
	// Metrics may be nil.
	Metrics *SweepMetrics
}

// Input is the input of SweepOrphans. Unproven also deletes resources whose UID Temporal has no
// record of.
type SweepInput struct {
	Provider string        `json:"provider"`
	Plan     bool          `json:"plan,omitempty"`  // dry run
	Force    bool          `json:"force,omitempty"` // ignore the delete limit
	Unproven bool          `json:"includeUnproven,omitempty"`
	MinAge   time.Duration `json:"minAge,omitempty"` // defaults to ownership.MinAge
	// Everything also lists the resources that are owned or too new to collect.
	Everything bool `json:"everything,omitempty"`
}

// SweepReport is the result of SweepOrphans. It counts resources that are too new to collect
// (Young), owned (Living), orphaned (Convicts) and of uncertain ownership (Doubts).
type SweepReport struct {
	Provider string   `json:"provider"`
	Listed   int      `json:"listed"`            // this installation's instances and leftovers
	Omitted  []string `json:"omitted,omitempty"` // locations that could not be listed
	Young    int      `json:"young,omitempty"`
	Living   int      `json:"living,omitempty"`
	Convicts int      `json:"convicts"`
	Deleted  int      `json:"deleted"`
	Doubts   int      `json:"doubts"`
	// Findings lists the orphans, then the uncertain resources. Unlisted counts the entries
	// dropped to limit the payload size.
	Findings []Finding `json:"findings,omitempty"`
	Unlisted int       `json:"unlisted,omitempty"`
	// Refused is set if nothing was deleted because the delete limit was exceeded.
	Refused string `json:"refused,omitempty"`
}

// Finding is the outcome for one resource. Why is a reason code, Proof explains it, and Convict
// marks an orphan.
type Finding struct {
	ID        string    `json:"id"`
	Kind      string    `json:"kind"`
	UID       string    `json:"uid,omitempty"`
	Owner     string    `json:"owner,omitempty"`
	CreatedAt time.Time `json:"createdAt,omitzero"`
	Why       string    `json:"why"`
	Proof     string    `json:"proof,omitempty"`
	Convict   bool      `json:"convict,omitempty"`
	Deleted   bool      `json:"deleted,omitempty"`
	Error     string    `json:"error,omitempty"` // why the delete failed
}

// ProviderNames returns the providers configured on this worker.
func (o *Orphans) ProviderNames(context.Context) ([]string, error) { return o.Names(), nil }

// SweepOrphans deletes a provider's proven orphans. An error means that listing the resources or
// the proxies failed, and nothing was deleted.
func (o *Orphans) SweepOrphans(ctx context.Context, in SweepInput) (SweepReport, error) {
	return call(ctx, o.Instances, in.Provider, func(ctx context.Context, p providers.Provider) (SweepReport, error) {
		ctx, cancel := inTime(ctx)
		defer cancel()
		all, err := listed(ctx, in.Provider, p)
		if err != nil {
			return SweepReport{}, err
		}
		b, err := o.loadPolicy(ctx, in)
		if err != nil {
			return SweepReport{}, err
		}
		b.duplicates = duplicatesOf(all.Instances, b.installation)
		c := &sweeper{Orphans: o, in: in, policy: b, provider: p, resources: resourcesOf(all)}
		c.decideAll(ctx)
		report := c.collect(ctx)
		report.Omitted = someOf(all.Omitted)
		if !in.Plan {
			o.Metrics.observe(report)
		}
		return report, nil
	})
}

// List is Inventory with a timeout, so that a hung backend cannot delay the next sweep.
func listed(ctx context.Context, name string, p providers.Provider) (providers.Inventory, error) {
	return bounded(ctx, listTimeout, name, func(ctx context.Context) (providers.Inventory, error) {
		return inventory(ctx, p)
	})
}

func (o *Orphans) loadPolicy(ctx context.Context, in SweepInput) (policy, error) {
	living, err := o.Owners.LivingUIDs(ctx)
	if err != nil {
		return policy{}, fmt.Errorf("listing the proxies: %w", err)
	}
	birth, err := o.Owners.Birth(ctx)
	if err != nil {
		return policy{}, fmt.Errorf("reading the installation record: %w", err)
	}
	return policy{
		installation: o.Instances.Installation, now: time.Now(), birth: birth,
		minAge: cmp.Or(in.MinAge, MinAge), living: living, unproven: in.Unproven, provider: in.Provider,
	}, nil
}

func (c *sweeper) decideAll(ctx context.Context) {
	c.decisions = make([]decision, len(c.resources))
	var group errgroup.Group
	group.SetLimit(asking)
	for i, res := range c.resources {
		d, keep := c.policy.shouldKeep(res)
		if keep {
			c.decisions[i] = d
			continue
		}
		group.Go(func() error {
			c.decisions[i] = c.lookUpOwner(ctx, res)
			return nil
		})
	}
	_ = group.Wait()
}

// lookUpOwner classifies a resource by reading its owner from Temporal's primary storage.
func (c *sweeper) lookUpOwner(ctx context.Context, res resource) decision {
	state, err := c.Owners.Owner(ctx, res.Owner, res.UID)
	if err != nil {
		return decision{Reason: WhyNotAsked, Uncertain: true, Detail: cutTo(err.Error(), proofKept)}
	}
	return c.policy.decide(res, state)
}
