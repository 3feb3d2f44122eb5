package instance

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"go.temporal.io/sdk/activity"

	"github.com/egressfleet/egressfleet/activities/internal/invoke"
	"github.com/egressfleet/egressfleet/activities/providererr"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/userdata"
)

const cloudInitField = "spec.cloudInit.secretRef"

// SecretDigest identifies a secret's content and is safe to store in workflow history. SHA256 is
// hexadecimal.
type SecretDigest struct {
	Ref    v1.SecretRef `json:"ref"`
	SHA256 string       `json:"sha256"`
	Bytes  int          `json:"bytes"`
}

// DigestInput is the input of DigestCloudInit and DigestLogin.
type DigestInput struct {
	Provider string       `json:"provider"`
	Ref      v1.SecretRef `json:"ref"`
	// RefuseBlank treats a blank secret as unreadable, unless its digest is Known. A secret
	// that has been emptied is usually being rewritten, and would build a dead proxy.
	RefuseBlank bool   `json:"refuseBlank,omitempty"`
	Known       string `json:"known,omitempty"`
	// CloudInit is the spec's, with which DigestLogin compares the login.
	CloudInit v1.CloudInit `json:"cloudInit,omitzero"`
}

// DigestCloudInit returns a secret's digest, never its content. A missing file is a transient
// error, because it may be about to be mounted.
func (a *Activities) DigestCloudInit(ctx context.Context, in DigestInput) (SecretDigest, error) {
	content, err := a.readCloudInit(in.Provider, in.Ref)
	if err == nil && in.RefuseBlank && len(bytes.TrimSpace(content)) == 0 && v1.Digest(content) != in.Known {
		err = contentError(in.Provider, cloudInitField, in.Ref,
			errors.New("it is empty; restore its content, or remove secretRef from the spec"))
	}
	isEdit := in.Known != "" && v1.Digest(content) != in.Known
	if err == nil && isEdit {
		err = a.checkDeliverable(in, content)
	}
	if err != nil {
		return SecretDigest{}, invoke.LimitRetries(ctx, providererr.Encode(err))
	}
	activity.GetLogger(ctx).Debug("read a secret", "secret", in.Ref.Name, "key", in.Ref.Key, "bytes", len(content))
	return SecretDigest{Ref: in.Ref, SHA256: v1.Digest(content), Bytes: len(content)}, nil
}

// checkDeliverable treats content that the provider would refuse as unreadable. Otherwise the proxy would
// delete its working instance, and learn only from the next create that it cannot have another.
func (a *Activities) checkDeliverable(in DigestInput, content []byte) error {
	p, release, ok := a.Lookup(in.Provider)
	if !ok {
		return nil // the next call of the provider reports that
	}
	defer release()
	if err := userdata.CheckFor(p, content); err != nil {
		return contentError(in.Provider, cloudInitField, in.Ref, err)
	}
	return nil
}

// userData resolves the cloud-init content for a create.
func (a *Activities) userData(in CreateInput) ([]byte, error) {
	if in.CloudInit.IsRedacted() { // defensive: the workflow never sends a placeholder
		return nil, providers.Wrap(providers.ErrPermanent, providers.OpCreate, in.Provider, "",
			fmt.Errorf("cloudInit.inline: %q is a placeholder; apply the spec again with the content", in.CloudInit.Inline))
	}
	if in.CloudInit.SecretRef == nil {
		return in.CloudInit.Bytes(), nil
	}
	content, err := a.readCloudInit(in.Provider, *in.CloudInit.SecretRef)
	if err == nil && v1.Digest(content) != in.Digest {
		err = contentError(in.Provider, cloudInitField, *in.CloudInit.SecretRef, errChanged)
	}
	return content, err
}

func (a *Activities) readCloudInit(provider string, ref v1.SecretRef) ([]byte, error) {
	content, err := Secrets(a).Read(ref)
	if err != nil {
		return nil, secretError(provider, cloudInitField, err)
	}
	return content, nil
}
