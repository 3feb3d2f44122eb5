package kubeapi

import (
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
)

// Token is the bearer token that a new server accepts.
const Token = "first-token"

// Kubeconfig returns a kubeconfig that authenticates to s with token.
func (s *Server) Kubeconfig(token string) *clientcmdapi.Config {
	cfg := clientcmdapi.NewConfig()
	cfg.Clusters["here"] = &clientcmdapi.Cluster{Server: s.URL, CertificateAuthorityData: s.Authority()}
	cfg.AuthInfos["worker"] = &clientcmdapi.AuthInfo{Token: token}
	cfg.Contexts["here"] = &clientcmdapi.Context{Cluster: "here", AuthInfo: "worker"}
	cfg.CurrentContext = "here"
	return cfg
}

// WriteKubeconfig writes the result of Kubeconfig to path.
func (s *Server) WriteKubeconfig(t testing.TB, path, token string) {
	t.Helper()
	require.NoError(t, clientcmd.WriteToFile(*s.Kubeconfig(token), path))
}
