package instance

import (
	"context"

	"github.com/egressfleet/egressfleet/activities/internal/invoke"
	"github.com/egressfleet/egressfleet/activities/providererr"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

const authField = "spec.authRef"

// LoginDigest identifies the content of an authRef. Digest is a salted password hash.
type LoginDigest struct {
	Ref    v1.SecretRef `json:"ref"`
	Digest string       `json:"digest"`
}

// DigestLogin returns the digest of a login, never its content. A blank or malformed secret is
// always an error.
func (a *Activities) DigestLogin(ctx context.Context, in DigestInput) (LoginDigest, error) {
	_, digest, err := Secrets(a).InstanceLogin(a.Installation, in.Ref)
	if err != nil {
		return LoginDigest{}, invoke.LimitRetries(ctx, providererr.Encode(secretError(in.Provider, authField, err)))
	}
	return LoginDigest{Ref: in.Ref, Digest: digest}, nil
}

// login resolves the login for a create.
func (a *Activities) login(in CreateInput) (providers.Login, error) {
	if in.AuthRef == nil {
		return providers.Login{}, nil
	}
	login, digest, err := Secrets(a).InstanceLogin(a.Installation, *in.AuthRef)
	if err != nil {
		return providers.Login{}, secretError(in.Provider, authField, err)
	}
	if digest != in.LoginDigest {
		return providers.Login{}, contentError(in.Provider, authField, *in.AuthRef, errChanged)
	}
	return login, nil
}
