package aws

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

const maxUserData = 16 << 10

// creation is one call of Create.
//
// EC2 has no unique names, so three things keep a name to one instance. The name is looked up
// first. The lookup can lag, so all callers try the zones in the same order with the same client
// token. A token holds only within a zone, so callers that disagree on a zone's capacity can still
// launch two instances; each therefore looks again afterwards and keeps only the oldest. A duplicate
// that is not listed by then is left to orphan collection.
type creation struct {
	*Provider
	req     providers.CreateRequest // with the provider's default placement
	regions []string
}

// Create launches an instance unless the name has one, and returns once EC2 lists it.
func (p *Provider) Create(ctx context.Context, req providers.CreateRequest) (string, error) {
	p.creates.Add(1)
	defer p.creates.Add(-1)
	c, err := p.newCreation(req)
	if err != nil {
		return "", p.reporter.Fail(ctx, providers.ErrPermanent, providers.OpCreate, "", err)
	}
	created, err := c.run(ctx)
	if err != nil {
		return "", p.fail(ctx, providers.OpCreate, "", err)
	}
	p.reporter.Success(ctx, providers.OpCreate, created.String())
	return created.String(), nil
}

// CheckUserData implements providers.UserDataChecker.
func (*Provider) CheckUserData(userData []byte) error {
	return providerkit.CheckUserData(userData, maxUserData, providers.UserDataBinary)
}

func (p *Provider) newCreation(req providers.CreateRequest) (*creation, error) {
	req.Placement.MachineType = cmp.Or(req.Placement.MachineType, p.settings.MachineType)
	req.Placement.Image = cmp.Or(req.Placement.Image, p.settings.Image)
	regions, regionErr := p.regionsFor(req)
	return &creation{p, req, regions}, cmp.Or(
		providerkit.CheckRequest(req),
		p.CheckUserData(req.CloudInit),
		regionErr,
		checkMachineType("spec.placement.machineType", req.Placement.MachineType),
		checkImage("spec.placement.image", req.Placement.Image),
	)
}

func (c *creation) run(ctx context.Context) (*instance, error) {
	if _, err := c.currentRanges(); err != nil {
		return nil, err
	}
	named, err := c.find(ctx)
	if err != nil {
		return nil, err
	}
	if existing, err := c.choose(ctx, named); existing != nil || err != nil {
		return existing, err
	}
	var refusal error
	for _, region := range c.regions {
		launched, err := c.launchInRegion(ctx, region)
		if classify(err) == providers.ErrPermanent { // perhaps a cached image or subnet was deleted
			c.images.Clear()
			c.subnets.Clear()
		}
		if launched != nil || !isRegional(err) {
			return launched, err
		}
		refusal = preferQuota(refusal, err)
	}
	return nil, refusal
}

// preferQuota chooses which of two locations' refusals to report. A lack of capacity passes, so it
// takes precedence over an instance type that is not offered.
func preferQuota(earlier, later error) error {
	if classify(earlier) == providers.ErrQuotaExceeded {
		return earlier
	}
	return later
}

// find returns the instances with the requested name, oldest first. The first region must respond,
// because a retry most likely has its instance there. Others that fail are dropped from c.regions.
// A region that the account may not use does not count as the first, because waiting would not help.
func (c *creation) find(ctx context.Context) ([]instance, error) {
	found, errs := inRegions(c.regions, func(region string) ([]instance, error) {
		return c.describe(ctx, region, ec2.DescribeInstancesInput{
			Filters: []types.Filter{filter("tag:"+tagName, c.req.Name)},
		})
	})
	var reachable []string
	for i, err := range errs {
		switch {
		case err == nil:
			reachable = append(reachable, c.regions[i])
		case isPolicyDenial(err):
		case len(reachable) == 0, providers.RetryAfter(err) > 0:
			return nil, err
		}
	}
	if len(reachable) == 0 {
		return nil, errs[0]
	}
	c.regions = reachable
	return slices.SortedFunc(slices.Values(slices.Concat(found...)), func(a, b instance) int {
		return cmp.Or(a.launched.Compare(b.launched), cmp.Compare(a.resource, b.resource))
	}), nil
}

// choose returns the instance that answers the request, or nil if one must be launched.
func (c *creation) choose(ctx context.Context, named []instance) (*instance, error) {
	live := slices.DeleteFunc(slices.Clone(named), instance.ending)
	if len(live) > 0 {
		return &live[0], cmp.Or(c.terminateDuplicates(ctx, live[1:]), c.checkOwner(live[0]))
	}
	for _, i := range named {
		if !i.gone() {
			return nil, providerkit.Transientf("%s is still shutting down", i.resource)
		}
		if i.launchError() != nil && strings.HasPrefix(i.token, c.tokenPrefix()) {
			return &i, c.checkOwner(i) // Get reports the failure
		}
	}
	return nil, nil
}

func (c *creation) checkOwner(i instance) error {
	found, managed := marks.Instance(i.tags)
	return providerkit.CheckOwner(c.req, providers.Holder{UID: found.UID, Installation: found.Installation}, managed)
}

func (c *creation) terminateDuplicates(ctx context.Context, duplicates []instance) error {
	for _, i := range duplicates {
		if c.checkOwner(i) != nil {
			continue
		}
		if err := c.terminate(ctx, i.ref); err != nil {
			return err
		}
	}
	return nil
}

// tokenPrefix starts every client token of this attempt. It omits the UID, so that two UIDs cannot
// both get the name.
func (c *creation) tokenPrefix() string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s/%d", c.req.Name, c.req.Attempt))
	return fmt.Sprintf("%x-", sum[:24])
}
