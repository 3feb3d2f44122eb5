package instance

import (
	"errors"
	"fmt"

	"github.com/egressfleet/egressfleet/activities/secrets"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

// Secrets returns the store for a's SecretsDir, Getenv and LoginsDir, which must not change afterwards.
// It is not a method, because exported methods become activities.
func Secrets(a *Activities) *secrets.Store {
	a.secretsOnce.Do(func() {
		a.secrets.Dir = a.SecretsDir
		a.secrets.Getenv = a.Getenv
		a.secrets.HistoryDir = a.LoginsDir
	})
	return &a.secrets
}

// secretError reports a problem with the secret that a spec field refers to as a failed create.
func secretError(provider, field string, err error) error {
	class := providers.ErrTransient
	if e, ok := errors.AsType[*secrets.Error](err); ok {
		class = e.Class
	}
	return providers.Wrap(class, providers.OpCreate, provider, "", fmt.Errorf("%s %w", field, err))
}

var errChanged = errors.New("its content changed after its digest was taken")

// contentError reports unusable content, which rewriting the secret may fix.
func contentError(provider, field string, ref v1.SecretRef, err error) error {
	return secretError(provider, field, &secrets.Error{Ref: ref, Class: providers.ErrTransient, Err: err})
}
