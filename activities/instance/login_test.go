package instance_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/instance"
	"github.com/egressfleet/egressfleet/activities/providererr"
	"github.com/egressfleet/egressfleet/activities/secrets"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/harness/activitytest"
)

var authRef = v1.SecretRef{Name: "proxy", Key: "login"}

func (fx *fixture) digestLogin() (instance.LoginDigest, error) {
	in := instance.DigestInput{Provider: "fake", Ref: authRef}
	return activitytest.Run[instance.LoginDigest](fx.t, fx.acts.DigestLogin, in)
}

func (fx *fixture) createWithLogin(digest string) error {
	in := createInput
	in.AuthRef, in.LoginDigest = &authRef, digest
	_, err := activitytest.Run[instance.CreateResult](fx.t, fx.acts.CreateInstance, in)
	return err
}

func TestCreateInstance_PassesOnlyTheDigestedLogin(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	activitytest.WriteSecret(t, fx.acts.SecretsDir, authRef, []byte("user:a:b\n"))
	login, err := fx.digestLogin()
	require.NoError(t, err)
	require.NoError(t, fx.createWithLogin(login.Digest))
	require.Equal(t, providers.Login{User: "user", Password: "a:b"}, fx.backend.Requests()[0].Login)

	activitytest.WriteSecret(t, fx.acts.SecretsDir, authRef, []byte("user:other"))
	require.ErrorContains(t, fx.createWithLogin(login.Digest), "changed after its digest was taken")
	require.Len(t, fx.backend.Requests(), 1)
}

func TestCreateInstance_CreatesNothingWithoutUsableLogin(t *testing.T) {
	t.Parallel()
	for content, want := range map[string]string{
		"":                "it is not in secretsDir",
		"\n":              "user:password",
		"s3nt1nel":        "user:password",
		":s3nt1nel":       "user:password",
		"s3nt1nel:":       "the password is empty",
		"a:s3nt1nel\nb:c": "control character",
	} {
		fx := newFixture(t)
		fx.setEnv(map[string]string{secrets.Variable(authRef): content})
		_, digestErr := fx.digestLogin()
		for _, err := range []error{digestErr, fx.createWithLogin("")} {
			require.ErrorContains(t, err, `spec.authRef "proxy", key "login": `)
			require.ErrorContains(t, err, want)
			require.NotContains(t, err.Error(), "s3nt1nel")
			require.Equal(t, providers.ErrTransient, providererr.ClassOf(err))
		}
		require.Empty(t, fx.backend.Requests())
	}
}
