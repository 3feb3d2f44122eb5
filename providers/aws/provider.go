// Package aws runs proxies as Amazon EC2 instances. See docs/providers/aws.md.
package aws

import (
	"context"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
	"github.com/egressfleet/egressfleet/providers/shared/price"
)

// Type is the provider's type in the providers file.
const Type = "aws"

// cacheTTL is how long images, subnets and the zones that lack an instance type are remembered.
const cacheTTL = 10 * time.Minute

var (
	_ providers.Provider     = (*Provider)(nil)
	_ providers.Inventorier  = (*Provider)(nil)
	_ providers.Checker      = (*Provider)(nil)
	_ providers.Profiler     = (*Provider)(nil)
	_ providers.Credentialed = (*Provider)(nil)
	_ providers.Firewalled   = (*Provider)(nil)
	_ providers.Diagnoser    = (*Provider)(nil)
	_ price.Sized            = (*Provider)(nil)
	_ io.Closer              = (*Provider)(nil)
)

// Provider manages the instances in some regions of one account. Any number of workers can share a
// configuration.
type Provider struct {
	installation string
	reporter     providerkit.Reporter
	settings     settings
	pool         *http.Transport
	credentials  *credentialSource
	ec2          ec2API
	poll         poller
	groups       map[string]*regionGroups

	images      cloudapi.Cache[imageQuery, types.Image]
	subnets     cloudapi.Cache[string, []types.Subnet]
	unsupported unsupportedZones
	// deletedFailures holds the time at which Delete was called for each failed launch.
	deletedFailures sync.Map
	// creates counts the creates in progress, whose security groups may not be in use yet.
	creates atomic.Int64
}

// New validates cfg and returns a provider. It makes no network calls.
func New(ctx context.Context, name, installation string, cfg Config) (*Provider, error) {
	if err := providerkit.CheckNames(name, installation); err != nil {
		return nil, err
	}
	settings, err := cfg.resolve()
	if err != nil {
		return nil, err
	}
	p := &Provider{
		installation: installation, reporter: providerkit.Reporter{Type: Type, Name: name}, settings: settings,
		pool:        providerkit.NewTransport(),
		credentials: &credentialSource{file: cfg.CredentialsFile, profile: cfg.Profile, region: cfg.Regions[0]},
		poll:        poller{interval: 250 * time.Millisecond, retries: 8},
		groups:      newRegionGroups(cfg.Regions),
	}
	if err := p.credentials.checkFile(ctx); err != nil {
		return nil, err
	}
	p.ec2 = newEC2API(settings, p.credentials, p.pool)
	return p, nil
}

// CredentialFiles returns the configured file, if any.
func (p *Provider) CredentialFiles() []string {
	if p.settings.CredentialsFile == "" {
		return nil
	}
	return []string{p.settings.CredentialsFile}
}

// DefaultMachineType returns the instance type of a Proxy that names none.
func (p *Provider) DefaultMachineType() string { return p.settings.MachineType }

// Close closes idle connections.
func (p *Provider) Close() error {
	p.pool.CloseIdleConnections()
	return nil
}

// Profile describes how this provider implements the contract.
func (*Provider) Profile() providers.Profile {
	return providers.Profile{
		Readiness:          providers.ReadinessProvisioningWindow,
		CreateReturn:       providers.CreateSubmit,
		DeleteReturn:       providers.DeleteReturnsEarly,
		IPSource:           providers.IPDiscovered,
		GCMark:             providers.MarkNativeLabels,
		CreatedAt:          providers.CreatedAtBackend,
		ListPartial:        providers.ListOmitUnreachable,
		Quota:              providers.QuotaDetected,
		NotFound:           providers.NotFoundErrorCode,
		PrimaryKey:         providers.KeyAllocated,
		ProvisioningState:  providers.ProvisioningNative,
		AsyncOps:           providers.AsyncTaskHandle,
		SecondaryResources: providers.SecondaryCascade,
		Credentials:        providers.CredentialsMountedFiles,
		ClientKind:         providers.ClientVendorSDK,
		Timeouts:           providers.TimeoutsPerCall,
		Logging:            providers.LoggingTiered,
		ChildSpans:         providers.SpansTransport,
		BackendTest:        providers.TestIntegrationTag,
	}
}

func (p *Provider) fail(ctx context.Context, op, id string, err error) error {
	return p.reporter.Fail(ctx, classify(err), op, id, err)
}

// inRegions calls f for all regions at once, so that a slow one does not delay the others.
func inRegions[T any](regions []string, f func(region string) (T, error)) ([]T, []error) {
	results, errs := make([]T, len(regions)), make([]error, len(regions))
	var calls sync.WaitGroup
	for i, region := range regions {
		calls.Go(func() { results[i], errs[i] = f(region) })
	}
	calls.Wait()
	return results, errs
}

// Places implements cloudapi.Placed. It leaves out the regions, because an ID has its own. It cannot see the keys of
// the SDK's standard chain, which may take a request to get.
func (p *Provider) Places() []string {
	var keys []byte
	if file := p.settings.CredentialsFile; file != "" {
		var err error
		if keys, err = limitfile.Read(file, limitfile.MaxToken); err != nil {
			return nil
		}
	}
	return []string{cloudapi.Place(p.settings.Endpoint, p.settings.Profile, string(keys))}
}
