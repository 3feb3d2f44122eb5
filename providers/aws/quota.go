package aws

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"

	sdk "github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"
	"github.com/aws/aws-sdk-go-v2/service/servicequotas"

	"github.com/egressfleet/egressfleet/providers"
)

// The quotas on the vCPUs of the standard families in one region.
const onDemandQuota, spotQuota = "L-1216C47A", "L-34B43A08"

// standardFamilyRE matches the families A, C, D, H, I, M, R, T and Z, but not Inf, Trn, Mac and the like.
var standardFamilyRE = regexp.MustCompile(`^([acdhimrtz]|im|is)[0-9]`)

// regionQuota is counted in vCPUs.
type regionQuota struct {
	region      string
	perInstance int
	limit       int
	others      int   // in use outside this installation
	err         error // why limit or others is unknown
}

func (c *creation) quotaCode() string {
	if c.settings.Spot {
		return spotQuota
	}
	return onDemandQuota
}

func (c *creation) readQuota(ctx context.Context, region string, machine types.InstanceTypeInfo) regionQuota {
	q := regionQuota{region: region}
	if machine.VCpuInfo != nil {
		q.perInstance = int(sdk.ToInt32(machine.VCpuInfo.DefaultVCpus))
	}
	if !standardFamilyRE.MatchString(c.req.Placement.MachineType) {
		return q
	}
	out, err := c.ec2.getServiceQuota(ctx, region, &servicequotas.GetServiceQuotaInput{
		ServiceCode: new("ec2"), QuotaCode: new(c.quotaCode()),
	})
	switch {
	case err != nil:
		q.err = err
	case out.Quota == nil || out.Quota.Value == nil || q.perInstance <= 0:
		q.err = errors.New("AWS reports no number of vCPUs in " + region)
	default:
		q.limit = int(*out.Quota.Value)
		q.others, q.err = c.vCPUsOfOthers(ctx, region)
	}
	return q
}

// vCPUsOfOthers returns how much of the quota the instances outside this installation use.
func (c *creation) vCPUsOfOthers(ctx context.Context, region string) (total int, _ error) {
	all, err := c.describe(ctx, region, ec2.DescribeInstancesInput{MaxResults: sdk.Int32(pageSize)})
	for _, i := range all {
		own := i.tags[providers.MarkInstallation] == marks.Value(c.installation)
		active := i.state == types.InstanceStateNameRunning || i.state == types.InstanceStateNamePending
		if !own && active && i.spot == c.settings.Spot && standardFamilyRE.MatchString(i.machineType) {
			total += i.vCPUs
		}
	}
	return total, err
}

// quotaFinding adds up the regions, because a create that one refuses goes to the next.
func (c *creation) quotaFinding(quotas []regionQuota, instances int) providers.Finding {
	machineType, needed := c.req.Placement.MachineType, instances*quotas[0].perInstance
	f := providers.Finding{Subject: subjectQuota, Result: providers.FindingUnknown}
	f.Message = fmt.Sprintf("%d vCPUs are needed for %d × %s", needed, instances, machineType)
	if !standardFamilyRE.MatchString(machineType) {
		f.Fix = "look up the quota of that instance family under Amazon EC2 in the Service Quotas console"
		return f
	}

	var room int
	var regions []string
	var unknown error
	for _, q := range quotas {
		regions = append(regions, q.region)
		if q.err != nil {
			unknown = q.err
			continue
		}
		room += max(q.limit-q.others, 0) / q.perInstance
		f.Message += fmt.Sprintf("; %s allows %d, of which other instances use %d", q.region, q.limit, q.others)
	}

	where := strings.Join(regions, " or ")
	switch {
	case room >= instances:
		f.Result = providers.FindingOK
	case unknown != nil:
		f.Message += "; the quota cannot be read: " + unknown.Error()
		f.Fix = fmt.Sprintf("check in the Service Quotas console that the EC2 quota %s leaves %d vCPUs in %s "+
			"(new accounts have 5 or fewer), or allow servicequotas:GetServiceQuota", c.quotaCode(), needed, where)
	default:
		q := quotas[0]
		enough := q.others + (max(q.limit-q.others, 0)/q.perInstance+instances-room)*q.perInstance
		f.Result = providers.FindingFailed
		f.Fix = fmt.Sprintf(`run "aws service-quotas request-service-quota-increase --service-code ec2 --quota-code %s `+
			`--region %s --desired-value %d", or keep replicas plus rollout.maxSurge within %d`,
			c.quotaCode(), q.region, enough, room)
	}
	return f
}
