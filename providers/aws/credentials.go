package aws

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"

	sdk "github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	"github.com/aws/smithy-go/logging"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// credentialSource reads the configured file for each request, or else uses the standard chain.
type credentialSource struct {
	file, profile string
	region        string // the proxies' first
	chain         atomic.Pointer[sdk.Config]
}

// Retrieve implements the SDK's CredentialsProvider.
func (c *credentialSource) Retrieve(ctx context.Context) (sdk.Credentials, error) {
	if c.file == "" {
		return c.fromChain(ctx)
	}
	credentials, err := c.fromFile(ctx)
	if err != nil {
		return sdk.Credentials{}, newCredentialError(err)
	}
	return credentials, nil
}

// checkFile rejects a malformed file, so that a reload keeps the previous provider. A missing file
// may be mounted later.
func (c *credentialSource) checkFile(ctx context.Context) error {
	if c.file == "" {
		return nil
	}
	if _, err := c.fromFile(ctx); err != nil && classify(err) == providers.ErrPermanent {
		return err
	}
	return nil
}

func (c *credentialSource) fromFile(ctx context.Context) (sdk.Credentials, error) {
	// The SDK treats an unreadable file as empty, and reads one of any size.
	if _, err := limitfile.Read(c.file, limitfile.MaxToken); limitfile.IsTooLarge(err) {
		return sdk.Credentials{}, providerkit.Permanentf("credentialsFile: %w", err)
	} else if err != nil {
		return sdk.Credentials{}, providerkit.Transientf("credentialsFile: %w", err)
	}
	name := cmp.Or(c.profile, "default")
	profile, err := config.LoadSharedConfigProfile(ctx, name, func(o *config.LoadSharedConfigOptions) {
		o.CredentialsFiles = []string{c.file}
		o.ConfigFiles = []string{}
	})
	if err == nil && profile.Credentials.HasKeys() {
		return profile.Credentials, nil
	}
	// The SDK's error may quote the content.
	return sdk.Credentials{}, providerkit.Permanentf("credentialsFile: %q has no section [%s] with "+
		"aws_access_key_id and aws_secret_access_key; add it, or set profile", c.file, name)
}

// fromChain loads the chain on first use, because loading it can resolve host names.
func (c *credentialSource) fromChain(ctx context.Context) (sdk.Credentials, error) {
	chain := c.chain.Load()
	if chain == nil {
		var err error
		chain, err = c.loadChain(ctx)
		if err != nil {
			return sdk.Credentials{}, newCredentialError(providerkit.Permanentf("load the AWS configuration: %w", err))
		}
		c.chain.Store(chain)
	}
	credentials, err := chain.Credentials.Retrieve(ctx)
	if err == nil {
		return credentials, nil
	}
	if !newCredentialError(err).isOutage {
		if renewed, ok := c.renewElsewhere(ctx, chain); ok {
			return renewed, nil
		}
	}

	c.reload()
	if _, ok := errors.AsType[*processcreds.ProviderError](err); ok { // it quotes the output
		err = errors.New("credential_process failed or printed invalid credentials; run it to see why")
	}
	return sdk.Credentials{}, explainChainError(chain, err)
}

// loadChain returns a chain that asks its issuers in the proxies' region, unless it has a session of "aws login".
//
// That region suits STS better than AWS_REGION or the profile's, which may be in another partition or out of a private
// network's reach. IAM Identity Center is always asked in its sso_region. No call to EC2 uses the chain's region.
func (c *credentialSource) loadChain(ctx context.Context) (*sdk.Config, error) {
	chain, err := c.loadChainIn(ctx, c.region)
	if err != nil {
		return nil, err
	}
	if regions := loginRegions(chain, c.region); len(regions) > 0 {
		return c.loadChainIn(ctx, regions[0])
	}
	return chain, nil
}

func (c *credentialSource) loadChainIn(ctx context.Context, region string) (*sdk.Config, error) {
	chain, err := config.LoadDefaultConfig(ctx, config.WithRegion(region),
		config.WithSharedConfigProfile(c.profile), config.WithLogger(logging.Nop{}),
		config.WithDefaultsMode(sdk.DefaultsModeStandard), config.WithRetryMaxAttempts(1),
		config.WithAPIOptions(append(apiOptions(), limitIssuerResponses)))
	return &chain, err
}

// renewElsewhere tries the other regions in which a session of "aws login" may have begun, and keeps one that works.
func (c *credentialSource) renewElsewhere(ctx context.Context, refused *sdk.Config) (_ sdk.Credentials, ok bool) {
	for _, region := range loginRegions(refused, c.region) {
		if region == refused.Region {
			continue
		}
		chain, err := c.loadChainIn(ctx, region)
		if err != nil {
			continue
		}
		if credentials, err := chain.Credentials.Retrieve(ctx); err == nil {
			c.chain.Store(chain)
			return credentials, true
		}
	}
	return sdk.Credentials{}, false
}

// reload makes the next request load the chain again. The SDK reads its files only once.
func (c *credentialSource) reload() { c.chain.Store(nil) }
