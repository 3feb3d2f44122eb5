package aws

import (
	"errors"
	"slices"

	sdk "github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	signin "github.com/aws/aws-sdk-go-v2/service/signin/types"

	"github.com/egressfleet/egressfleet/internal/base/shellquote"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// endedSessionCodes are the answers of IAM Identity Center to a session that has ended.
var endedSessionCodes = []string{
	"UnauthorizedException", "InvalidGrantException", "ExpiredTokenException", "InvalidClientException",
}

// explainChainError is newCredentialError, but names an expired login and the command that renews it.
//
// That error is Transient whatever its code, so that a fleet's deletion goes on once the user has logged in again.
func explainChainError(chain *sdk.Config, err error) *credentialError {
	e := newCredentialError(err)
	command := renewalCommand(chain)
	// Without a code, the SDK itself has found the stored token missing or too old.
	hasEnded := errorCode(e) == "" || hasCode(e, endedSessionCodes...) || isRefusedRenewal(err)
	if command != "" && hasEnded && !e.isOutage {
		e.cause = providerkit.Transientf("the AWS login has expired or is missing; run %q (%w)", command, e.cause)
	}
	return e
}

// isRefusedRenewal reports whether AWS has ended a session of "aws login" with a ValidationException. Other services
// use that code for any invalid request.
func isRefusedRenewal(err error) bool {
	_, ok := errors.AsType[*signin.ValidationException](err)
	return ok
}

// renewalCommand returns the command that renews a person's login, or "" if the chain has other credentials.
func renewalCommand(chain *sdk.Config) string {
	switch {
	case uses(chain, sdk.CredentialSourceProfileSSO), uses(chain, sdk.CredentialSourceProfileSSOLegacy):
		return "aws sso login --profile " + shellquote.Word(loginProfile(chain).Profile)
	case uses(chain, sdk.CredentialSourceProfileLogin):
		return "aws login --profile " + shellquote.Word(loginProfile(chain).Profile)
	default:
		return ""
	}
}

func uses(chain *sdk.Config, source sdk.CredentialSource) bool {
	provider, ok := chain.Credentials.(sdk.CredentialProviderSource)
	return ok && slices.Contains(provider.ProviderSources(), source)
}

// loginRegions returns the regions in which the chain's session of "aws login" may have begun, the likeliest first.
// It returns nil if the chain has other credentials.
//
// AWS renews a session only where it began. Newer versions of the aws command store that region with the token, and the
// SDK then ignores ours. Older ones leave no trace of whether the profile, AWS_REGION or a flag has chosen it.
func loginRegions(chain *sdk.Config, proxiesRegion string) (regions []string) {
	if !uses(chain, sdk.CredentialSourceProfileLogin) {
		return nil
	}
	add := func(region string) {
		if region != "" && !slices.Contains(regions, region) {
			regions = append(regions, region)
		}
	}
	add(loginProfile(chain).Region)
	for _, source := range chain.ConfigSources {
		if environment, ok := source.(config.EnvConfig); ok {
			add(environment.Region)
		}
	}
	add(proxiesRegion)
	return regions
}

// loginProfile follows source_profile to the profile that has the login.
func loginProfile(chain *sdk.Config) config.SharedConfig {
	for _, source := range chain.ConfigSources {
		if profile, ok := source.(config.SharedConfig); ok {
			for profile.Source != nil {
				profile = *profile.Source
			}
			return profile
		}
	}
	return config.SharedConfig{Profile: config.DefaultSharedConfigProfile}
}
