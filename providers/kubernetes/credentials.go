package kubernetes

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// accessConfig locates the API server and its credentials.
type accessConfig struct {
	kubeconfig, context string // outside the cluster
	server, dir         string // in-cluster: API URL and service account directory
	proxy               *url.URL
	insecure            bool
}

// credentials is a client configuration with all files inlined, and their digest for detecting
// changes.
type credentials struct {
	rest *rest.Config
	sum  [sha256.Size]byte
}

// maxCredentialBytes limits each file. A typical kubeconfig is a few kilobytes.
const maxCredentialBytes = 1 << 20

// files returns the directly configured files, not those that a kubeconfig refers to.
func (a accessConfig) files() []string {
	if a.kubeconfig != "" {
		return []string{a.kubeconfig}
	}
	return []string{a.tokenFile(), a.caFile()}
}

func (a accessConfig) tokenFile() string { return filepath.Join(a.dir, "token") }
func (a accessConfig) caFile() string    { return filepath.Join(a.dir, "ca.crt") }

// read loads the credentials. A missing file is Transient and invalid content is Permanent.
// Errors never quote the content.
func (a accessConfig) read() (credentials, error) {
	r := &hashingReader{sum: sha256.New()}
	var cfg *rest.Config
	var err error
	if a.kubeconfig != "" {
		cfg, err = a.readKubeconfig(r)
	} else {
		cfg, err = a.readServiceAccount(r)
	}
	if err != nil {
		return credentials{}, err
	}
	if a.proxy != nil {
		cfg.Proxy = http.ProxyURL(a.proxy)
	}
	if err := a.checkTLS(cfg); err != nil {
		return credentials{}, err
	}
	return credentials{rest: cfg, sum: [sha256.Size]byte(r.sum.Sum(nil))}, nil
}

// checkTLS lets only the provider's own setting disable verification, because that setting logs
// a warning.
func (a accessConfig) checkTLS(cfg *rest.Config) error {
	if err := checkServer("server", cfg.Host); err != nil {
		return providerkit.WithClass(providers.ErrPermanent, err)
	}
	if cfg.Insecure && !a.insecure {
		return providerkit.Permanentf("kubeconfig: %q sets insecure-skip-tls-verify; remove it or set insecureSkipTLSVerify",
			a.kubeconfig)
	}
	if a.insecure {
		cfg.Insecure = true
		cfg.CAData = nil
	}
	if _, err := rest.TLSConfigFor(cfg); err != nil {
		return providerkit.Permanentf("a configured TLS certificate or key is invalid")
	}
	return nil
}

func (a accessConfig) readServiceAccount(r *hashingReader) (*rest.Config, error) {
	token, err := r.readFile(a.tokenFile())
	if err != nil {
		return nil, err
	}
	ca, err := r.readFile(a.caFile())
	if err != nil {
		return nil, err
	}
	cfg := &rest.Config{Host: a.server, BearerToken: strings.TrimSpace(string(token))}
	cfg.CAData = ca
	if cfg.BearerToken == "" {
		return nil, providerkit.Permanentf("token file %q is empty", a.tokenFile())
	}
	return cfg, nil
}

func (a accessConfig) readKubeconfig(r *hashingReader) (*rest.Config, error) {
	raw, err := r.readFile(a.kubeconfig)
	if err != nil {
		return nil, err
	}
	kubeconfig, err := clientcmd.Load(raw)
	if err != nil || len(raw) == 0 {
		return nil, providerkit.Permanentf("kubeconfig: %q is not a valid kubeconfig", a.kubeconfig)
	}
	name := cmp.Or(a.context, kubeconfig.CurrentContext)
	current, cluster, user := lookupContext(kubeconfig, name)
	if current == nil || cluster == nil || user == nil {
		return nil, providerkit.Permanentf("kubeconfig: %q has no context %q with a cluster and a user", a.kubeconfig, name)
	}
	if user.Exec != nil || user.AuthProvider != nil {
		return nil, providerkit.Permanentf("kubeconfig: %q: user %q uses a credential plugin, which is not supported; "+
			"use a token, a tokenFile or a client certificate", a.kubeconfig, current.AuthInfo)
	}
	if err := a.inlineFiles(r, cluster, user); err != nil {
		return nil, err
	}
	cfg, err := clientcmd.NewNonInteractiveClientConfig(*kubeconfig, name, &clientcmd.ConfigOverrides{}, nil).
		ClientConfig()
	if err != nil {
		return nil, providerkit.Permanentf("kubeconfig: %q: the context %q cannot be used", a.kubeconfig, name)
	}
	return cfg, nil
}

func lookupContext(
	kubeconfig *clientcmdapi.Config, name string,
) (*clientcmdapi.Context, *clientcmdapi.Cluster, *clientcmdapi.AuthInfo) {
	current := kubeconfig.Contexts[name]
	if current == nil {
		return nil, nil, nil
	}
	return current, kubeconfig.Clusters[current.Cluster], kubeconfig.AuthInfos[current.AuthInfo]
}

// inlineFiles replaces file references with their content, so that the digest covers them.
func (a accessConfig) inlineFiles(r *hashingReader, cluster *clientcmdapi.Cluster, user *clientcmdapi.AuthInfo) error {
	var token []byte
	for _, f := range []struct {
		path *string
		data *[]byte
	}{
		{&cluster.CertificateAuthority, &cluster.CertificateAuthorityData},
		{&user.ClientCertificate, &user.ClientCertificateData},
		{&user.ClientKey, &user.ClientKeyData},
		{&user.TokenFile, &token},
	} {
		if *f.path == "" {
			continue
		}
		content, err := r.readFile(a.resolvePath(*f.path))
		if err != nil {
			return err
		}
		*f.path, *f.data = "", content
	}
	if token != nil {
		user.Token = strings.TrimSpace(string(token))
	}
	return nil
}

// resolvePath resolves path relative to the kubeconfig's directory, as kubectl does.
func (a accessConfig) resolvePath(path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(filepath.Dir(a.kubeconfig), path)
}

// hashingReader reads files and accumulates their digest.
type hashingReader struct {
	sum interface {
		io.Writer
		Sum([]byte) []byte
	}
}

func (r *hashingReader) readFile(path string) ([]byte, error) {
	content, err := limitfile.Read(path, maxCredentialBytes)
	if errors.Is(err, fs.ErrPermission) || limitfile.IsTooLarge(err) {
		return nil, providerkit.Permanentf("read credentials: %w", err)
	}
	if err != nil {
		return nil, providerkit.Transientf("read credentials: %w", err)
	}
	_, _ = fmt.Fprintf(r.sum, "%s %d ", path, len(content))
	_, _ = r.sum.Write(content)
	return plaintext.Decode(content), nil
}
