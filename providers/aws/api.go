package aws

import (
	"context"
	"net/http"
	"time"

	sdk "github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/middleware"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"
	"github.com/aws/aws-sdk-go-v2/service/servicequotas"

	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// action calls one EC2 action in a region.
type action[In, Out any] func(ctx context.Context, region string, in *In) (*Out, error)

// ec2API holds functions rather than the client. If *ec2.Client is reachable from a value in an
// interface, even as a field, the linker keeps every EC2 action, which adds 18 MB to the worker.
// The SDK's paginators and waiters have the same effect.
type ec2API struct {
	runInstances          action[ec2.RunInstancesInput, ec2.RunInstancesOutput]
	describeInstances     action[ec2.DescribeInstancesInput, ec2.DescribeInstancesOutput]
	terminateInstances    action[ec2.TerminateInstancesInput, ec2.TerminateInstancesOutput]
	createGroup           action[ec2.CreateSecurityGroupInput, ec2.CreateSecurityGroupOutput]
	describeGroups        action[ec2.DescribeSecurityGroupsInput, ec2.DescribeSecurityGroupsOutput]
	authorizeIngress      action[ec2.AuthorizeSecurityGroupIngressInput, ec2.AuthorizeSecurityGroupIngressOutput]
	revokeIngress         action[ec2.RevokeSecurityGroupIngressInput, ec2.RevokeSecurityGroupIngressOutput]
	deleteGroup           action[ec2.DeleteSecurityGroupInput, ec2.DeleteSecurityGroupOutput]
	describeVolumes       action[ec2.DescribeVolumesInput, ec2.DescribeVolumesOutput]
	deleteVolume          action[ec2.DeleteVolumeInput, ec2.DeleteVolumeOutput]
	describeSubnets       action[ec2.DescribeSubnetsInput, ec2.DescribeSubnetsOutput]
	describeImages        action[ec2.DescribeImagesInput, ec2.DescribeImagesOutput]
	describeInstanceTypes action[ec2.DescribeInstanceTypesInput, ec2.DescribeInstanceTypesOutput]
	// getServiceQuota belongs to the Service Quotas API. Only Diagnose calls it.
	getServiceQuota action[servicequotas.GetServiceQuotaInput, servicequotas.GetServiceQuotaOutput]
}

func newEC2API(s settings, credentials *credentialSource, transport http.RoundTripper) ec2API {
	actionName := func(r *http.Request) string { return middleware.GetOperationName(r.Context()) }
	options := ec2.Options{
		APIOptions:  apiOptions(),
		Credentials: credentials,
		Retryer:     sdk.NopRetryer{}, // Temporal retries
		HTTPClient: &http.Client{
			Transport:     providerkit.Instrument(Type, actionName, transport),
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	}
	if s.Endpoint != "" {
		options.BaseEndpoint = &s.Endpoint
	}

	client, c := ec2.New(options), caller{s.callTimeout, credentials}
	quotas := servicequotas.New(servicequotas.Options{
		Credentials: credentials, Retryer: options.Retryer, HTTPClient: options.HTTPClient,
		APIOptions:   apiOptions(),
		BaseEndpoint: options.BaseEndpoint, // with one set, no request may go elsewhere
	})

	return ec2API{
		runInstances:          bind(c, client.RunInstances),
		describeInstances:     bind(c, client.DescribeInstances),
		terminateInstances:    bind(c, client.TerminateInstances),
		createGroup:           bind(c, client.CreateSecurityGroup),
		describeGroups:        bind(c, client.DescribeSecurityGroups),
		authorizeIngress:      bind(c, client.AuthorizeSecurityGroupIngress),
		revokeIngress:         bind(c, client.RevokeSecurityGroupIngress),
		deleteGroup:           bind(c, client.DeleteSecurityGroup),
		describeVolumes:       bind(c, client.DescribeVolumes),
		deleteVolume:          bind(c, client.DeleteVolume),
		describeSubnets:       bind(c, client.DescribeSubnets),
		describeImages:        bind(c, client.DescribeImages),
		describeInstanceTypes: bind(c, client.DescribeInstanceTypes),
		getServiceQuota: bindWith(c, quotas.GetServiceQuota, func(o *servicequotas.Options, region string) {
			o.Region = region
		}),
	}
}

// caller holds what all actions share.
type caller struct {
	timeout     time.Duration
	credentials *credentialSource
}

func bind[In, Out any](c caller, method func(context.Context, *In, ...func(*ec2.Options)) (*Out, error),
) action[In, Out] {
	return bindWith(c, method, func(o *ec2.Options, region string) { o.Region = region })
}

func bindWith[In, Out, Options any](c caller, method func(context.Context, *In, ...func(*Options)) (*Out, error),
	setRegion func(*Options, string),
) action[In, Out] {
	return func(ctx context.Context, region string, in *In) (*Out, error) {
		ctx, cancel := context.WithTimeout(ctx, c.timeout)
		defer cancel()
		out, err := method(ctx, in, func(o *Options) { setRegion(o, region) })
		if err == nil {
			return out, nil
		}
		if isUnauthenticated(err) {
			c.credentials.reload()
		}
		return nil, describeError(region, err)
	}
}

func filter(name string, values ...string) types.Filter {
	return types.Filter{Name: &name, Values: values}
}

// poller waits for a change to become visible, because EC2 is eventually consistent.
type poller struct {
	interval time.Duration // grows by this much with each retry
	retries  int
}

// until calls done until it returns true, and reports whether it did.
func (p poller) until(ctx context.Context, done func() bool) bool {
	for retry := 1; !done(); retry++ {
		if retry > p.retries {
			return false
		}
		select {
		case <-ctx.Done():
			return false
		case <-time.After(time.Duration(retry) * p.interval):
		}
	}
	return true
}
