package activities

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

const maxConcurrentStarts = 8

// Activities restarts the workflows of instances that have lost theirs.
type Adoption struct {
	Instances *Instances
	Fleet     Adopters
}

// Fleet is the part of the fleet client that adoption needs.
type Adopters interface {
	Owners
	// FromMarks rebuilds a proxy from an instance's marks. The error names the unreadable mark.
	FromMarks(m Marked) (v1.Proxy, error)
	// Adopt starts the proxy's workflow. It returns ErrOwned if one already exists.
	Adopt(ctx context.Context, m Marked) error
}

// ErrOwned means that a workflow with the owner's name was started in the meantime.
var ErrOwned = errors.New("a workflow with that name already exists")

// Marks is the metadata stored on an instance, from which its proxy can be rebuilt.
type Marked struct {
	Provider, ID, UID, Owner, SpecMark string
	// Orphan allows adoption even if the owner has a closed workflow.
	Orphan bool
}

// Input is the input of AdoptInstances.
type AdoptInput struct {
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
	Living    int      `json:"living,omitempty"`  // already have a running workflow
	Adoptable int      `json:"adoptable"`
	Adopted   int      `json:"adopted"`
	Orphans   int      `json:"orphans,omitempty"` // left to garbage collection
	Leaving   int      `json:"leaving,omitempty"` // being deleted by the backend
	// Left counts the unowned instances that could not be adopted.
	Left int `json:"left,omitempty"`
	// Claims lists failures first, then adoptable instances, then the rest. Unlisted counts the
	// entries dropped to limit the payload size.
	Claims   []Claim `json:"claims,omitempty"`
	Unlisted int     `json:"unlisted,omitempty"`
}

// Finding is the outcome for one instance.
type Claim struct {
	ID        string    `json:"id"`
	UID       string    `json:"uid,omitempty"`
	Owner     string    `json:"owner,omitempty"`
	CreatedAt time.Time `json:"createdAt,omitzero"`
	// CloudInit is one of the CloudInit constants.
	CloudInit string `json:"cloudInit,omitempty"`
	Why       string `json:"why"`
	Proof     string `json:"proof,omitempty"`
	Adopt     bool   `json:"adopt,omitempty"` // selected for adoption
	Adopted   bool   `json:"adopted,omitempty"`
	Error     string `json:"error,omitempty"` // why adoption failed
}

// PageSize is the most keys that RollCall returns. They take 220 kB, which is below Temporal's
// payload warning at 256 KiB.
const RollPage = 20_000

// RollCall returns a provider's claim keys, which are short hashes of each instance's owner and
// UID. A proxy has one instance, so a key that two providers list is a conflict.
//
// The keys are sorted and greater than after. A full page means that more may follow.
func (a *Adoption) RollCall(ctx context.Context, provider, after string) ([]string, error) {
	return call(ctx, a.Instances, provider, func(ctx context.Context, p providers.Provider) ([]string, error) {
		all, err := listed(ctx, provider, p)
		var keys []string
		for _, i := range all.Instances {
			if i.Installation == a.Instances.Installation && !i.Deleting {
				keys = append(keys, claimKeys(i)...)
			}
		}
		return pageAfter(keys, after), err
	})
}

// pageAfter sorts keys in place and returns the page that follows after.
func pageAfter(keys []string, after string) []string {
	slices.Sort(keys)
	keys = slices.Compact(keys)
	from, found := slices.BinarySearch(keys, after)
	if found {
		from++
	}
	return keys[from:min(len(keys), from+RollPage)]
}

// claimKeys hashes an instance's owner and UID, skipping empty ones.
func claimKeys(i providers.Instance) (claims []string) {
	for _, mark := range [][2]string{{"owner", i.Owner}, {"uid", i.UID}} {
		if mark[1] == "" {
			continue
		}
		const keyBytes = 6 // about a one in a million chance of a collision among 10,000 instances
		sum := sha256.Sum256([]byte(mark[0] + "=" + mark[1]))
		claims = append(claims, base64.RawURLEncoding.EncodeToString(sum[:keyBytes]))
	}
	return claims
}

// AdoptInstances starts a proxy workflow for each instance that has none. It is idempotent. An
// error means that listing the instances or the proxies failed, and nothing was adopted.
func (a *Adoption) AdoptInstances(ctx context.Context, in AdoptInput) (AdoptReport, error) {
	return call(ctx, a.Instances, in.Provider, func(ctx context.Context, p providers.Provider) (AdoptReport, error) {
		ctx, cancel := inTime(ctx)
		defer cancel()
		all, err := listed(ctx, in.Provider, p)
		if err != nil {
			return AdoptReport{}, err
		}
		o := &Orphans{Instances: a.Instances, Owners: a.Fleet}
		b, err := o.loadPolicy(ctx, SweepInput{})
		if err != nil {
			return AdoptReport{}, err
		}
		c := &run{Adoption: a, in: in, owners: b, instances: all.Instances}
		c.decideAll(ctx)
		if !in.Plan {
			c.adoptAll(ctx)
		}
		report := c.report()
		report.Omitted = someOf(all.Omitted)
		return report, nil
	})
}

// run holds the state of one AdoptInstances call.
type run struct {
	*Adoption
	in        AdoptInput
	owners    policy
	instances []providers.Instance
	decisions []adoptDecision // parallel to instances
}

func (c *run) decideAll(ctx context.Context) {
	c.decisions = make([]adoptDecision, len(c.instances))
	claims := countClaims(c.instances, c.owners.installation, c.in.Contested)
	var group errgroup.Group
	group.SetLimit(asking)
	for i := range c.instances {
		group.Go(func() error {
			c.decisions[i] = c.decide(ctx, c.instances[i], claims)
			return nil
		})
	}
	_ = group.Wait()
}

// decide classifies an instance. It looks up the owner only if the marks are not conclusive.
func (c *run) decide(ctx context.Context, i providers.Instance, claims map[string]int) adoptDecision {
	spec, marksErr := c.Fleet.FromMarks(c.marks(i))
	cand := candidate{instance: i, marksErr: marksErr, conflict: describeConflict(i, claims)}
	d, decided := c.owners.decideFromMarks(cand)
	if !decided {
		owner, err := c.Fleet.Owner(ctx, i.Owner, i.UID)
		d = c.owners.decideFromOwner(cand, owner, err, c.in.Orphans)
	}
	d.cloudInit = cloudInitSource(spec.Spec.CloudInit, marksErr)
	return d
}

func (c *run) marks(i providers.Instance) Marked {
	return Marked{
		Provider: c.in.Provider, ID: i.ID, UID: i.UID, Owner: i.Owner, SpecMark: i.SpecMark, Orphan: c.in.Orphans,
	}
}

func (c *run) adoptAll(ctx context.Context) {
	var adopted atomic.Int64
	var group errgroup.Group
	group.SetLimit(maxConcurrentStarts)
	for i := range c.decisions {
		if c.decisions[i].outcome != outcomeAdopt {
			continue
		}
		group.Go(func() error {
			c.adopt(ctx, i)
			providers.Progress(ctx, adopted.Add(1), int64(len(c.decisions)), "instances adopted")
			return nil
		})
	}
	_ = group.Wait()
}

// adopt starts one proxy. If it loses a race with another starter, it reclassifies the instance.
func (c *run) adopt(ctx context.Context, n int) {
	i, d := c.instances[n], &c.decisions[n]
	log := providers.Logger(ctx).With(slog.String("id", i.ID), slog.String("uid", i.UID), slog.String("owner", i.Owner))
	err := ctx.Err()
	if err == nil {
		err = c.Fleet.Adopt(ctx, c.marks(i))
	}
	switch {
	case err == nil:
		d.adopted = true
		log.Info("instance adopted")
	case errors.Is(err, ErrOwned):
		owner, lookupErr := c.Fleet.Owner(ctx, i.Owner, i.UID)
		cloudInit := d.cloudInit
		*d = c.owners.decideFromOwner(candidate{instance: i}, owner, lookupErr, false)
		d.cloudInit = cloudInit
		log.Info("instance already has an owner", slog.String("why", d.reason))
	default:
		d.errText = cutTo(fmt.Sprintf("not adopted: %s; it is safe to retry", err), proofKept)
		log.Warn("failed to adopt instance", slog.String("error", d.errText))
	}
}
