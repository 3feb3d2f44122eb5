package members

import (
	"bytes"
	"fmt"
	"time"

	"github.com/egressfleet/egressfleet/activities/instance"
	"github.com/egressfleet/egressfleet/activities/payload"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/base/reload"
	"github.com/egressfleet/egressfleet/internal/certpin"
	"github.com/egressfleet/egressfleet/providers/shared/userdata"
)

// SecretRefs names the secrets that a template's instances are created from.
type SecretRefs struct {
	CloudInit *v1.SecretRef `json:"cloudInit,omitempty"`
	Login     *v1.SecretRef `json:"login,omitempty"`
	TLS       *v1.SecretRef `json:"tls,omitempty"`
}

// Secrets holds the digests of those secrets, or else the error of reading one.
type Secrets struct {
	CloudInit   string `json:"cloudInit,omitempty"`
	Login       string `json:"login,omitempty"`
	Certificate string `json:"certificate,omitempty"`
	// Expiry is a warning about the certificate. The activity words it, so that its watch returns when
	// the warning begins.
	Expiry string `json:"expiry,omitempty"`
	Error  string `json:"error,omitempty"`
}

// readSecrets fails only for an error that says nothing about the secrets. Any other is part of the result.
func (a *Activities) readSecrets(refs SecretRefs) (s Secrets, _ error) {
	store := instance.Secrets(a.Instances)
	var content []byte
	if ref := refs.CloudInit; ref != nil {
		var err error
		content, err = store.Read(*ref)
		if err == nil && len(bytes.TrimSpace(content)) == 0 { // it is probably being rewritten
			err = fmt.Errorf("%s/%s is empty; restore its content", ref.Name, ref.Key)
		}
		if err != nil {
			return secretError("cloudInit.secretRef", err)
		}
		s.CloudInit = v1.Digest(content)
	}

	if ref := refs.Login; ref != nil {
		login, digest, err := store.InstanceLogin(a.Instances.Installation, *ref)
		if err != nil {
			return secretError(plaintext.LoginField, err)
		}
		if err := userdata.CheckLogin(content, login); err != nil {
			return secretError(plaintext.LoginField, fmt.Errorf("%s/%s: %w", ref.Name, ref.Key, err))
		}
		s.Login = digest
	}

	if ref := refs.TLS; ref != nil {
		certificate, err := store.Certificate(*ref)
		if err != nil {
			return secretError("tls", err)
		}
		s.Certificate = certificate.SHA256
		s.Expiry = certpin.Warning(certificate, time.Now())
	}
	return s, nil
}

func secretError(field string, err error) (Secrets, error) {
	if reload.LacksDescriptors(err) {
		return Secrets{}, err
	}
	message := fmt.Sprintf("spec.template.spec.%s %v", field, err)
	return Secrets{Error: plaintext.Truncate(message, payload.MaxMessage)}, nil
}
