package instance_test

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/instance"
	"github.com/egressfleet/egressfleet/activities/providererr"
	"github.com/egressfleet/egressfleet/activities/secrets"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/testsuite/harness/activitytest"
)

func (fx *fixture) setEnv(variables map[string]string) {
	fx.acts.Getenv = func(name string) string { return variables[name] }
}

func (fx *fixture) digest(ref v1.SecretRef) (instance.SecretDigest, error) {
	return activitytest.Run[instance.SecretDigest](fx.t, fx.acts.DigestCloudInit, instance.DigestInput{
		Provider: "fake", Ref: ref,
	})
}

// delivered creates an instance with the secret and returns the user data that the backend
// received.
func (fx *fixture) delivered(ref v1.SecretRef) []byte {
	fx.t.Helper()
	digest, err := fx.digest(ref)
	require.NoError(fx.t, err)
	in := createInput
	in.CloudInit.SecretRef, in.Digest = &ref, digest.SHA256
	_, err = activitytest.Run[instance.CreateResult](fx.t, fx.acts.CreateInstance, in)
	require.NoError(fx.t, err)
	got := fx.backend.Requests()
	require.Len(fx.t, got[len(got)-1].CloudInit, digest.Bytes)
	return got[len(got)-1].CloudInit
}

var userData = v1.SecretRef{Name: "squid-init", Key: "user-data.yaml"}

func TestSecret_DeliversBinaryFileUnchanged(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	content := make([]byte, 256<<10)
	_, _ = rand.Read(content)
	copy(content, "\x1f\x8b\x00\xff\r\n") // gzip magic, then bytes that text handling would corrupt
	activitytest.WriteSecret(t, fx.acts.SecretsDir, userData, content)
	require.Equal(t, content, fx.delivered(userData))
}

func TestSecret_DeliversEnvironmentVariable(t *testing.T) {
	t.Parallel()
	const content = "#cloud-config\n# ünïcode\r\n\n"
	for name, prepare := range map[string]func(*fixture){
		"with an empty directory": func(*fixture) {},
		"without a directory":     func(fx *fixture) { fx.acts.SecretsDir = "" },
	} {
		fx := newFixture(t)
		fx.setEnv(map[string]string{"EGRESSFLEET_SECRET_SQUID_INIT_USER_DATA_YAML": content})
		prepare(fx)
		require.Equal(t, content, string(fx.delivered(userData)), name)
	}
}

func TestSecretVariable_NormalisesName(t *testing.T) {
	t.Parallel()
	for ref, want := range map[v1.SecretRef]string{
		{Name: "init", Key: "user-data"}: "EGRESSFLEET_SECRET_INIT_USER_DATA",
		{Name: "a.b-c", Key: "D_e.f"}:    "EGRESSFLEET_SECRET_A_B_C_D_E_F",
	} {
		require.Equal(t, want, secrets.Variable(ref))
	}
}

func TestSecret_RejectsBothFileAndVariable(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	activitytest.WriteSecret(t, fx.acts.SecretsDir, userData, []byte("s3nt1nel-file"))
	env := map[string]string{secrets.Variable(userData): "s3nt1nel-variable"}
	fx.setEnv(env)
	_, err := fx.digest(userData)
	require.Equal(t, providers.ErrPermanent, providererr.ClassOf(err))
	require.ErrorContains(t, err, "it is in secretsDir and in the variable EGRESSFLEET_SECRET_SQUID_INIT_USER_DATA_YAML")
	require.NotContains(t, err.Error(), "s3nt1nel")
	clear(env)
	_, err = fx.digest(userData)
	require.NoError(t, err)
}

func TestSecret_RejectsVariableCollision(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	fx.setEnv(map[string]string{"EGRESSFLEET_SECRET_A_B_C": "s3nt1nel"})
	first, colliding := v1.SecretRef{Name: "a-b", Key: "c"}, v1.SecretRef{Name: "a", Key: "b.c"}
	for range 2 {
		_, err := fx.digest(first)
		require.NoError(t, err)
		_, err = fx.digest(colliding)
		require.Equal(t, providers.ErrPermanent, providererr.ClassOf(err))
		require.ErrorContains(t, err, `secretRef "a", key "b.c": the variable EGRESSFLEET_SECRET_A_B_C is already used by `+
			`secretRef "a-b", key "c";`)
		require.NotContains(t, err.Error(), "s3nt1nel")
	}
	activitytest.WriteSecret(t, fx.acts.SecretsDir, colliding, []byte("its own"))
	_, err := fx.digest(colliding)
	require.Error(t, err, "file and variable are ambiguous")
}

func TestSecret_MissingErrorNamesBothSources(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	fx.setEnv(map[string]string{secrets.Variable(userData): ""})
	_, err := fx.digest(userData)
	require.Equal(t, providers.ErrTransient, providererr.ClassOf(err), "the file may be mounted later")
	require.ErrorContains(t, err, "it is not in secretsDir")
	require.ErrorContains(t, err, "the variable EGRESSFLEET_SECRET_SQUID_INIT_USER_DATA_YAML is not set")
	fx = newFixture(t)
	fx.acts.SecretsDir = ""
	_, err = fx.digest(userData)
	require.Equal(t, providers.ErrPermanent, providererr.ClassOf(err), "the environment cannot change")
	require.ErrorContains(t, err, "no secretsDir configured, and the variable "+secrets.Variable(userData))
}

func TestSecret_UnreadableFileDoesNotFallBack(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	require.NoError(t, os.MkdirAll(filepath.Join(fx.acts.SecretsDir, userData.Name, userData.Key), 0o700))
	fx.setEnv(map[string]string{secrets.Variable(userData): "s3nt1nel"})
	_, err := fx.digest(userData)
	require.Equal(t, providers.ErrTransient, providererr.ClassOf(err))
	require.NotContains(t, err.Error(), "s3nt1nel")
}

func TestCreateInstance_RejectsRedactedCloudInit(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	in := createInput
	in.CloudInit = v1.CloudInit{Inline: "password: hunter2"}.Redacted()
	_, err := activitytest.Run[instance.CreateResult](t, fx.acts.CreateInstance, in)
	require.Equal(t, providers.ErrPermanent, providererr.ClassOf(err))
	require.ErrorContains(t, err, "apply the spec again")
	require.Empty(t, fx.backend.Requests())
}

func TestSecret_NamespacesAreIsolated(t *testing.T) {
	t.Parallel()
	own := v1.SecretRef{Namespace: "shop-eu", Name: "init", Key: "data"}
	for source, store := range map[string]func(*fixture){
		"file": func(fx *fixture) {
			activitytest.WriteSecret(t, fx.acts.SecretsDir, v1.SecretRef{Name: "@shop-eu/init", Key: "data"}, []byte("own"))
		},
		"variable": func(fx *fixture) {
			fx.setEnv(map[string]string{"EGRESSFLEET_SECRET_INIT_DATA_in_SHOP_EU": "own"})
		},
	} {
		fx := newFixture(t)
		store(fx)
		activitytest.WriteSecret(t, fx.acts.SecretsDir, v1.SecretRef{Name: "shared", Key: "data"}, []byte("shared"))
		for _, other := range []v1.SecretRef{
			{Name: "init", Key: "data"},
			{Name: "init", Key: "data_in_SHOP_EU"},
			{Name: "@shop-eu", Key: "init/data"},
			{Namespace: "shop", Name: "init", Key: "data"},
			{Namespace: "eu", Name: "init", Key: "data_in_shop"},
			{Namespace: "shop_eu", Name: "init", Key: "data"},
			{Namespace: "shop", Name: "../@shop-eu/init", Key: "data"},
			{Namespace: "shop-eu", Name: "shared", Key: "data"},
		} {
			_, err := fx.digest(other)
			require.Error(t, err, "%s: %+v", source, other)
		}
		require.Equal(t, "own", string(fx.delivered(own)), source)
	}
}

func TestDigestCloudInit_RefusesAnEditThatTheBackendWouldCorrupt(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	fx.backend = fake.WithFaults(fake.New("fake", fake.With(func(p *providers.Profile) {
		p.UserData = providers.UserDataASCII
	})))
	const content = "#cloud-config\n# sentinel \u2014\n"
	fx.setEnv(map[string]string{secrets.Variable(userData): content})
	digest := func(known string) error {
		in := instance.DigestInput{Provider: "fake", Ref: userData, RefuseBlank: true, Known: known}
		_, err := activitytest.Run[instance.SecretDigest](t, fx.acts.DigestCloudInit, in)
		return err
	}
	err := digest(v1.Digest([]byte("#cloud-config\n")))
	require.ErrorContains(t, err, "line 2 has a character that is not ASCII")
	require.NotContains(t, err.Error(), "sentinel")
	require.NoError(t, digest(v1.Digest([]byte(content))), "an instance already runs with this content")
	require.NoError(t, digest(""), "an adopted instance may run with it")
}

// smallBackend takes up to 20 bytes of user-data.
type smallBackend struct{ providers.Provider }

func (smallBackend) CheckUserData(content []byte) error {
	return providerkit.CheckUserData(content, 20, providers.UserDataBinary)
}

func TestDigestCloudInit_RefusesAnEditThatIsTooLargeForTheBackend(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	fx.acts.Lookup = func(string) (providers.Provider, func(), bool) { return smallBackend{fx.backend}, func() {}, true }
	fx.setEnv(map[string]string{secrets.Variable(userData): "#cloud-config\n# too long\n"})
	in := instance.DigestInput{Provider: "fake", Ref: userData, Known: v1.Digest([]byte("#cloud-config\n"))}
	_, err := activitytest.Run[instance.SecretDigest](t, fx.acts.DigestCloudInit, in)
	require.ErrorContains(t, err, "25 bytes exceed the backend's limit of 20")
}
