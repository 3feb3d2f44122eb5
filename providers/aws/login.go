package aws

import (
	"slices"

	sdk "github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"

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
	hasEnded := errorCode(e) == "" || hasCode(e, endedSessionCodes...)
	if command != "" && hasEnded && !e.isOutage {
		e.error = providerkit.Transientf("the AWS login has expired or is missing; run %q (%w)", command, e.error)
	}
	return e
}

// renewalCommand returns the command that renews a person's login, or "" if the chain has other credentials.
func renewalCommand(chain *sdk.Config) string {
	provider, ok := chain.Credentials.(sdk.CredentialProviderSource)
	if !ok {
		return ""
	}
	uses := func(source sdk.CredentialSource) bool { return slices.Contains(provider.ProviderSources(), source) }
	switch {
	case uses(sdk.CredentialSourceProfileSSO), uses(sdk.CredentialSourceProfileSSOLegacy):
		return "aws sso login --profile " + loginProfile(chain)
	case uses(sdk.CredentialSourceProfileLogin):
		return "aws login --profile " + loginProfile(chain)
	default:
		return ""
	}
}

// loginProfile follows source_profile to the profile that has the login.
func loginProfile(chain *sdk.Config) string {
	for _, source := range chain.ConfigSources {
		if profile, ok := source.(config.SharedConfig); ok {
			for profile.Source != nil {
				profile = *profile.Source
			}
			return profile.Profile
		}
	}
	return config.DefaultSharedConfigProfile
}
