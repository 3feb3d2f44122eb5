package kubernetes_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/kubernetes"
	"github.com/egressfleet/egressfleet/testsuite/harness/kubeapi"
)

// inCluster returns a provider that uses a service account instead of a kubeconfig.
func inCluster(t *testing.T, f *fixture) *kubernetes.Provider {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "ca.crt"), f.server.Authority(), 0o600))
	f.cfg.Kubeconfig, f.cfg.Server, f.cfg.ServiceAccountDir = "", f.server.URL, dir
	return f.open(t, installation)
}

func TestInCluster_ReadsTokenOnEveryCall(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	p := inCluster(t, f)
	token := filepath.Join(f.cfg.ServiceAccountDir, "token")
	require.Equal(t, []string{token, filepath.Join(f.cfg.ServiceAccountDir, "ca.crt")}, p.CredentialFiles())
	_, err := p.ListByTag(t.Context())
	require.ErrorIs(t, err, providers.ErrTransient, "no token yet")
	require.NoError(t, os.WriteFile(token, []byte(kubeapi.Token+"\n"), 0o600))
	_, err = p.ListByTag(t.Context())
	require.NoError(t, err)
	next := f.server.SwapToken()
	_, err = p.ListByTag(t.Context())
	require.ErrorIs(t, err, providers.ErrPermanent, "the token has expired")
	require.NoError(t, os.WriteFile(token, []byte(next), 0o600))
	_, err = p.ListByTag(t.Context())
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(token, nil, 0o600))
	_, err = p.ListByTag(t.Context())
	require.ErrorIs(t, err, providers.ErrPermanent, "empty token file")
}

func TestCall_RetriesWithRotatedToken(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id, err := f.Create(t.Context(), request("u"))
	require.NoError(t, err)
	next := f.server.SwapToken()
	f.server.OnUnauthorized(func() { f.server.WriteKubeconfig(t, f.kubeconfig, next) })
	_, err = f.Get(t.Context(), id)
	require.NoError(t, err)
}

func TestKubeconfig_ReadsReferencedFiles(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	dir := filepath.Dir(f.kubeconfig)
	cfg := f.server.Kubeconfig("")
	cfg.Clusters["here"].CertificateAuthorityData = nil
	cfg.Clusters["here"].CertificateAuthority = "ca.crt"
	cfg.AuthInfos["worker"].TokenFile = filepath.Join(dir, "token")
	require.NoError(t, clientcmd.WriteToFile(*cfg, f.kubeconfig))
	_, err := f.ListByTag(t.Context())
	require.ErrorIs(t, err, providers.ErrTransient)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "ca.crt"), f.server.Authority(), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "token"), []byte(kubeapi.Token), 0o600))
	_, err = f.ListByTag(t.Context())
	require.NoError(t, err)
}

func TestTLS_UnknownAuthorityIsPermanent(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	cfg := f.server.Kubeconfig(kubeapi.Token)
	cfg.Clusters["here"].CertificateAuthorityData = nil
	require.NoError(t, clientcmd.WriteToFile(*cfg, f.kubeconfig))
	_, err := f.ListByTag(t.Context())
	require.ErrorIs(t, err, providers.ErrPermanent)
	require.ErrorContains(t, err, "certificate authority is not in the kubeconfig")
	status := f.check(t)[0]
	require.Equal(t, providers.ReasonUnreachable, status.Reason)
	require.Contains(t, status.Message, "authority")

	f.cfg.InsecureSkipTLSVerify = true
	_, err = f.open(t, installation).ListByTag(t.Context())
	require.NoError(t, err)
}

func TestKubeconfig_SelectsContext(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	cfg := f.server.Kubeconfig(kubeapi.Token)
	cfg.CurrentContext = "absent"
	require.NoError(t, clientcmd.WriteToFile(*cfg, f.kubeconfig))
	_, err := f.ListByTag(t.Context())
	require.ErrorIs(t, err, providers.ErrPermanent)
	f.cfg.Context = "here"
	_, err = f.open(t, installation).ListByTag(t.Context())
	require.NoError(t, err)
}

// A proxy from the environment would see the token. net/http exempts "localhost" and
// loopback addresses from it, but not "LOCALHOST", which keeps this test on loopback.
func TestClient_IgnoresProxyEnvironment(t *testing.T) {
	t.Setenv("HTTPS_PROXY", "http://127.0.0.1:1")
	f := newFixture(t)
	f.cfg.ProxyURL = "http://127.0.0.1:1"
	_, err := f.open(t, installation).ListByTag(t.Context())
	require.ErrorIs(t, err, providers.ErrTransient)
	require.ErrorContains(t, err, "proxyconnect", "proxyURL must be used")

	cfg := f.server.Kubeconfig(kubeapi.Token)
	cfg.Clusters["here"].Server = "https://LOCALHOST:1"
	require.NoError(t, clientcmd.WriteToFile(*cfg, f.kubeconfig))
	f.cfg.ProxyURL = ""
	p := f.open(t, installation)
	_, err = p.ListByTag(t.Context())
	require.ErrorIs(t, err, providers.ErrTransient)
	require.NotContains(t, err.Error(), "proxyconnect")
}

func TestClose_ClosesIdleConnections(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	_, err := f.ListByTag(t.Context())
	require.NoError(t, err)
	open := f.server.Connections()
	require.NotZero(t, open())
	require.NoError(t, f.Provider.(*kubernetes.Provider).Close())
	require.Eventually(t, func() bool { return open() == 0 }, waitTimeout, tick)
}
