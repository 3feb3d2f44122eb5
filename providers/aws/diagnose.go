package aws

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	sdk "github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
	"github.com/egressfleet/egressfleet/providers/shared/diagnosis"
)

// The subjects of findings, besides "region NAME".
const (
	subjectPlacement   = "placement"
	subjectCredentials = "credentials"
	subjectPermissions = "permissions"
	subjectMachineType = "machine type"
	subjectImage       = "image"
	subjectLaunch      = "launch"
	subjectQuota       = "quota"
)

const (
	fixCredentials = "sign in again with the aws command, or correct profile or credentialsFile in the providers file"
	fixRole        = "allow sts:AssumeRole on the profile's role, and name this user in the role's trust policy"
	fixWebIdentity = "in the role's trust policy, allow sts:AssumeRoleWithWebIdentity for the token's issuer and subject"
	fixPermissions = `attach the policy that "egressfleet help providers aws-policy" prints to this user or role`
	fixSpotRole    = `run "aws iam create-service-linked-role --aws-service-name spot.amazonaws.com"`
	fixRetry       = "run this again; if it persists, check the network, and regions and endpoint in the providers file"
)

// Diagnose checks each region that plan may use, with reads and EC2's dry runs.
func (p *Provider) Diagnose(ctx context.Context, plan providers.Plan) []providers.Finding {
	c, err := p.newTrial(plan.Placement, plan.Port)
	if err != nil {
		return []providers.Finding{
			diagnosis.New(subjectPlacement, providers.FindingFailed, err.Error(), "correct it in the Pool or Proxy"),
		}
	}

	slices.Sort(c.regions)
	reports, errs := inRegions(c.regions, func(region string) (regionReport, error) {
		if err := p.checkListing(ctx, region); err != nil {
			return regionReport{}, err
		}
		return c.diagnoseRegion(ctx, region), nil
	})

	findings := []providers.Finding{credentialsFinding(errs)}
	if findings[0].Result == providers.FindingFailed {
		return findings
	}

	var quotas []regionQuota
	for i, report := range reports {
		if errs[i] != nil {
			findings = append(findings, unusableRegion(c.regions[i], errs[i]))
		}
		findings = append(findings, report.findings...)
		if report.quota != nil {
			quotas = append(quotas, *report.quota)
		}
	}
	if len(quotas) > 0 {
		findings = append(findings, c.quotaFinding(quotas, plan.Instances))
	}
	return findings
}

// credentialsFinding judges the credentials by each region's response to one request. EC2 checks
// them before permissions, so a denial shows that they are valid.
func credentialsFinding(errs []error) providers.Finding {
	isAccepted := func(err error) bool {
		isDeniedByEC2 := hasCode(err, forbiddenCodes...) && !lacksCredentials(err)
		return err == nil || isDeniedByEC2
	}
	if slices.ContainsFunc(errs, isAccepted) {
		return diagnosis.Pass(subjectCredentials, "AWS accepts them")
	}
	for _, err := range errs {
		if hasCode(err, "AccessDenied") { // by STS
			return diagnosis.New(subjectCredentials, providers.FindingFailed, err.Error(), fixDeniedRole(err))
		}
		if checkReason(err) == providers.ReasonUnauthorized {
			return diagnosis.New(subjectCredentials, providers.FindingFailed, err.Error(),
				fixCredentials+"; if they are valid, enable the region in the account's settings")
		}
	}
	return diagnosis.New(subjectCredentials, providers.FindingUnknown, "no region has checked them", fixRetry)
}

// unusableRegion explains why a region refuses credentials that are not known to be invalid.
func unusableRegion(region string, err error) providers.Finding {
	subject := "region " + region
	if isUnauthenticated(err) || hasCode(err, "OptInRequired") {
		return diagnosis.New(subject, providers.FindingFailed, err.Error(),
			"finish the account's sign-up and enable "+region+" in its settings, or remove it from regions")
	}
	return failed(subject, err, fixRetry)
}

type regionReport struct {
	findings []providers.Finding
	quota    *regionQuota // nil if the instance type is unknown
}

// diagnoseRegion omits the checks that depend on one that failed.
func (c *creation) diagnoseRegion(ctx context.Context, region string) (r regionReport) {
	add := func(f providers.Finding) { r.findings = append(r.findings, f) }
	subnets, err := c.subnetsFor(ctx, region, c.req)
	if err != nil {
		add(failed("region "+region, err, fmt.Sprintf("list public subnets in subnets.%s, or run "+
			`"aws ec2 create-default-vpc --region %[1]s"`, region)))
	} else {
		add(diagnosis.Pass("region "+region, describeSubnets(subnets)))
	}
	machine, err := c.lookUpType(ctx, region, c.req.Placement.MachineType)
	if err != nil {
		add(failed(subjectMachineType, err, fixMachineType(region)))
		return r
	}
	r.quota = new(c.readQuota(ctx, region, machine))
	add(diagnosis.Pass(subjectMachineType, describeType(region, machine)))
	image, err := c.lookUpImage(ctx, imageQuery{region, c.req.Placement.Image, c.req.Placement.MachineType})
	if err != nil {
		add(failed(subjectImage, err, fmt.Sprintf("set image to an %s image in %s, or remove it to use Ubuntu",
			strings.Join(architectures(machine), " or "), region)))
		return r
	}
	add(diagnosis.Pass(subjectImage, fmt.Sprintf("%s (%s, %s) in %s",
		sdk.ToString(image.Name), sdk.ToString(image.ImageId), image.Architecture, region)))
	if len(subnets) > 0 {
		r.findings = append(r.findings, c.diagnosePermissions(ctx, region, subnets, image)...)
	}
	return r
}

// diagnosePermissions makes dry runs of the actions that create. Those that change or delete are
// allowed by a resource's tag, so they cannot be tried before there is one.
func (c *creation) diagnosePermissions(ctx context.Context, region string, subnets []types.Subnet, image types.Image,
) (findings []providers.Finding) {
	switch err := c.dryRunLaunch(ctx, region, subnets, image); {
	case hasCode(err, notOfferedCodes...):
		findings = append(findings, failed(subjectMachineType, err, fixMachineType(region)+", or use another zone"))
	case err != nil:
		findings = append(findings, failed(subjectLaunch, err,
			"correct the setting that EC2 names, such as securityGroups or diskSizeGb, in the providers file"))
	}
	_, err := c.detachedVolumes(ctx, region)
	errs := []error{err}
	if c.settings.Firewall == cloudapi.FirewallManaged {
		_, listErr := c.managedGroups(ctx, region)
		in := c.groupInput(sdk.ToString(subnets[0].VpcId), c.req.Port)
		in.DryRun = new(true)
		_, createErr := c.ec2.createGroup(ctx, region, in)
		errs = append(errs, listErr, ignoreCodes(createErr, codeDryRunPassed, codeGroupExists))
	}
	for _, err := range errs {
		if err != nil {
			findings = append(findings, failed(subjectPermissions, err, "check labels in the providers file"))
		}
	}
	if len(findings) > 0 {
		return findings
	}
	return []providers.Finding{diagnosis.Pass(subjectPermissions,
		"listing and creating are allowed in "+region+`; only "doctor --create" can test firewall rules and deleting`)}
}

func fixMachineType(region string) string {
	return fmt.Sprintf(`set machineType to one that "aws ec2 describe-instance-type-offerings --region %s" lists`, region)
}

func describeSubnets(subnets []types.Subnet) string {
	var vpcs, zones []string
	for _, subnet := range subnets {
		vpcs, zones = append(vpcs, sdk.ToString(subnet.VpcId)), append(zones, sdk.ToString(subnet.AvailabilityZone))
	}
	list := func(names []string) string {
		return strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), ", ")
	}
	return list(vpcs) + " has subnets in " + list(zones)
}

func describeType(region string, machine types.InstanceTypeInfo) string {
	text := fmt.Sprintf("%s (%s) is offered in %s",
		machine.InstanceType, strings.Join(architectures(machine), ", "), region)
	if !sdk.ToBool(machine.FreeTierEligible) { // EC2 does not tell which plan an account has
		text += ", but not to accounts on the Free plan"
	}
	return text
}

// failed reports the error of a check. fix applies if the error blames a setting; any request can
// also fail for one of the other causes here.
func failed(subject string, err error, fix string) providers.Finding {
	f := diagnosis.New(subject, providers.FindingFailed, err.Error(), fix)
	denial, byPolicy := errors.AsType[*policyDenial](err)
	switch {
	case byPolicy:
		f.Message, f.Fix = denial.cause.Error(), denial.fix()
	case hasCode(err, "UnauthorizedOperation", "AccessDenied"):
		f.Subject = subjectPermissions
		f.Fix = fixPermissions
	case hasCode(err, "AuthFailure.ServiceLinkedRoleCreationNotPermitted"):
		f.Subject = subjectPermissions
		f.Fix = fixSpotRole
	case hasCode(err, codeVerifying):
		f.Fix = "wait for AWS's e-mail, which takes from minutes to four hours"
	case hasCode(err, "Blocked", "OptInRequired"):
		f.Fix = "do what AWS's message asks, or contact AWS Support"
	case hasCode(err, throttlingCodes...), errors.Is(err, context.Canceled):
		f.Result = providers.FindingUnknown
		f.Fix = "run this again"
	case classify(err) == providers.ErrQuotaExceeded:
		f.Fix = "raise the quota that AWS's message names, or use another machineType or region"
	case classify(err) != providers.ErrPermanent:
		f.Fix = fixRetry
	}
	return f
}
