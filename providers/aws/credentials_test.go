package aws_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/aws"
	"github.com/egressfleet/egressfleet/testsuite/harness/ec2fake"
)

// newChainFixture uses the standard chain, which sees only the files in the returned directory.
func newChainFixture(t *testing.T, profile string) (*fixture, string) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	dir := t.TempDir()
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_CONFIG_FILE", filepath.Join(dir, "config"))
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", filepath.Join(dir, "credentials"))
	return newFixture(t, func(c *aws.Config) { c.CredentialsFile, c.Profile = "", profile }), dir
}

func TestChain_UsesTheEnvironmentOnceItHasKeys(t *testing.T) {
	f, _ := newChainFixture(t, "")
	require.Empty(t, f.CredentialFiles())
	_, err := f.ListByTag(t.Context())
	require.ErrorIs(t, err, providers.ErrTransient)
	require.Equal(t, providers.ReasonUnauthorized, f.Check(t.Context())[0].Reason)
	t.Setenv("AWS_ACCESS_KEY_ID", ec2fake.AccessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", ec2fake.SecretKey)
	f.create(newRequest())
}

func TestChain_ReloadsAProfileAfterARejection(t *testing.T) {
	f, dir := newChainFixture(t, "proxies")
	_, err := f.ListByTag(t.Context())
	require.ErrorIs(t, err, providers.ErrPermanent)
	require.ErrorContains(t, err, "proxies")
	file := filepath.Join(dir, "credentials")
	require.NoError(t, os.WriteFile(file, ec2fake.Credentials("proxies", ec2fake.AccessKey), 0o600))
	f.list()

	f.cloud.SetAccessKey("rotated")
	require.NoError(t, os.WriteFile(file, ec2fake.Credentials("proxies", "rotated"), 0o600))
	_, err = f.ListByTag(t.Context())
	require.ErrorContains(t, err, "AuthFailure")
	f.list()
}

func TestChain_HidesTheOutputOfACredentialProcess(t *testing.T) {
	f, dir := newChainFixture(t, "")
	config := "[default]\ncredential_process = echo " + ec2fake.SecretKey + "\n"
	require.NoError(t, os.WriteFile(filepath.Join(dir, "config"), []byte(config), 0o600))
	_, err := f.ListByTag(t.Context())
	require.ErrorContains(t, err, "credential_process")
	require.NotContains(t, err.Error(), ec2fake.SecretKey)
}

func TestCredentialsFile_MustHoldTheProfileIfItExists(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	file := f.cloud.CredentialsFile
	require.Equal(t, []string{file}, f.CredentialFiles())
	require.NoError(t, os.WriteFile(file, ec2fake.Credentials("proxies", ec2fake.AccessKey), 0o600))
	_, err := aws.New(t.Context(), providerName, installation, f.config)
	require.ErrorContains(t, err, "has no section [default]")
	f.reopen(installation, func(c *aws.Config) { c.Profile = "proxies" }).list()

	require.NoError(t, os.WriteFile(file, make([]byte, 1<<20), 0o600))
	_, err = aws.New(t.Context(), providerName, installation, f.config)
	require.ErrorContains(t, err, "64 KiB")

	require.NoError(t, os.Remove(file))
	f.reopen(installation)
}
