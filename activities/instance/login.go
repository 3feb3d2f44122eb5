package instance

import (
	"context"

	"github.com/egressfleet/egressfleet/activities/internal/invoke"
	"github.com/egressfleet/egressfleet/activities/providererr"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/userdata"
)

const authField = "spec.authRef"

// LoginDigest identifies the content of an authRef. Digest is a salted password hash.
type LoginDigest struct {
	Ref    v1.SecretRef `json:"ref"`
	Digest string       `json:"digest"`
}

// DigestLogin returns the digest of a login, never its content. A blank or malformed secret is
// always an error, and so is a login that the cloud-init contradicts. The proxy then keeps its instance, instead of
// replacing it with one that nothing could log in to.
func (a *Activities) DigestLogin(ctx context.Context, in DigestInput) (LoginDigest, error) {
	login, digest, err := Secrets(a).InstanceLogin(a.Installation, in.Ref)
	if err != nil {
		return LoginDigest{}, invoke.LimitRetries(ctx, providererr.Encode(secretError(in.Provider, authField, err)))
	}
	userData := in.CloudInit.Bytes()
	if ref := in.CloudInit.SecretRef; ref != nil {
		userData, _ = Secrets(a).Read(*ref) // DigestCloudInit reports a failure
	}
	if err := checkLogin(in.Provider, in.Ref, login, userData); err != nil {
		return LoginDigest{}, invoke.LimitRetries(ctx, providererr.Encode(err))
	}
	return LoginDigest{Ref: in.Ref, Digest: digest}, nil
}

// login resolves the login for a create.
func (a *Activities) login(in CreateInput, userData []byte) (providers.Login, error) {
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
	return login, checkLogin(in.Provider, *in.AuthRef, login, userData)
}

func checkLogin(provider string, ref v1.SecretRef, login providers.Login, userData []byte) error {
	if err := userdata.CheckLogin(userData, login); err != nil {
		return contentError(provider, authField, ref, err)
	}
	return nil
}
