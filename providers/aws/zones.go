package aws

import (
	"slices"
	"time"

	sdk "github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
)

// unsupportedZones remembers which zones do not offer an instance type. A refused launch counts
// against the rate limit, so a throttled create that always began in such a zone might never reach
// the next one.
type unsupportedZones struct {
	refused cloudapi.Cache[offering, struct{}]
}

type offering struct{ zone, machineType string }

func (u *unsupportedZones) add(subnet types.Subnet, machineType string) {
	u.refused.Put(time.Now(), offering{sdk.ToString(subnet.AvailabilityZone), machineType}, struct{}{}, cacheTTL)
}

// moveLast returns subnets with those at the end whose zone has lately refused machineType.
func (u *unsupportedZones) moveLast(subnets []types.Subnet, machineType string) []types.Subnet {
	var first, last []types.Subnet
	for _, subnet := range subnets {
		if _, ok := u.refused.Get(time.Now(), offering{sdk.ToString(subnet.AvailabilityZone), machineType}); ok {
			last = append(last, subnet)
		} else {
			first = append(first, subnet)
		}
	}
	return slices.Concat(first, last)
}
