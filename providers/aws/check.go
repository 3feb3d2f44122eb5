package aws

import (
	"context"
	"errors"
	"net/url"
	"strconv"

	sdk "github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/egressfleet/egressfleet/providers"
)

// reasonMisconfigured means that a subnet, image, instance type or security group is unusable.
const reasonMisconfigured = "Misconfigured"

const codeDryRunPassed = "DryRunOperation"

// Check reports for each region whether instances can be listed and a launch passes EC2's dry run.
func (p *Provider) Check(ctx context.Context) []providers.TargetStatus {
	details, errs := inRegions(p.settings.Regions, func(region string) (map[string]string, error) {
		return p.checkRegion(ctx, region)
	})
	statuses := make([]providers.TargetStatus, len(errs))
	for i, err := range errs {
		statuses[i] = providers.TargetStatus{
			Target: p.settings.Regions[i], Ready: err == nil, Reason: checkReason(err), Details: details[i],
		}
		if err != nil {
			statuses[i].Message = err.Error()
		}
	}
	return statuses
}

func (p *Provider) checkRegion(ctx context.Context, region string) (map[string]string, error) {
	if err := p.checkListing(ctx, region); err != nil {
		return nil, err
	}
	c, err := p.newTrial(providers.Placement{}, 1)
	if err != nil {
		return nil, err
	}
	subnets, image, err := c.resolve(ctx, region)
	if err != nil {
		return nil, err
	}
	details := map[string]string{
		"image": sdk.ToString(image.ImageId), "imageName": sdk.ToString(image.Name), "subnets": strconv.Itoa(len(subnets)),
	}
	// A wave of creates uses up the rate limit of RunInstances, which says nothing against the region.
	return details, ignoreCodes(c.dryRunLaunch(ctx, region, subnets, image), throttlingCodes...)
}

func (p *Provider) checkListing(ctx context.Context, region string) error {
	const smallestPage = 5
	_, err := p.describePage(ctx, region, &ec2.DescribeInstancesInput{
		Filters: p.installationFilters(), MaxResults: sdk.Int32(smallestPage),
	})
	return err
}

// newTrial returns a creation for dry runs.
func (p *Provider) newTrial(placement providers.Placement, port int) (*creation, error) {
	return p.newCreation(providers.CreateRequest{
		Name: "check", UID: "check", Installation: p.installation, Placement: placement, Port: max(port, 1),
	})
}

// dryRunLaunch returns nil if EC2 would accept a launch in one of the subnets.
func (c *creation) dryRunLaunch(ctx context.Context, region string, subnets []types.Subnet, image types.Image,
) (err error) {
	for _, subnet := range subnets {
		in := c.runInput(region, subnet, image)
		in.DryRun = new(true)
		if _, err = c.ec2.runInstances(ctx, region, in); !isZonal(err) {
			break
		}
	}
	return ignoreCodes(err, codeDryRunPassed)
}

func checkReason(err error) string {
	_, noConnection := errors.AsType[*url.Error](err)
	switch {
	case err == nil:
		return providers.ReasonReachable
	case lacksCredentials(err), isUnauthenticated(err):
		return providers.ReasonUnauthorized
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return providers.ReasonTimeout
	case noConnection:
		return providers.ReasonUnreachable
	case hasCode(err, forbiddenCodes...), hasCode(err, codeVerifying):
		return providers.ReasonForbidden
	case classify(err) == providers.ErrPermanent:
		return reasonMisconfigured
	default:
		return providers.ReasonAPIError
	}
}
