//go:build tools

package kubernetes

import (
	"context"
	"crypto/sha256"

	"k8s.io/client-go/kubernetes"
)

// SetClientset replaces the provider's client.
func SetClientset(p *Provider, client kubernetes.Interface) { p.connection = clientset{client} }

type clientset struct{ kubernetes.Interface }

func (c clientset) client(context.Context) (api, [sha256.Size]byte, error) {
	return c, [sha256.Size]byte{}, nil
}

func (clientset) close() {}

func (c clientset) Pods(namespace string) podClient { return c.CoreV1().Pods(namespace) }

func (c clientset) ConfigMaps(namespace string) configMapClient {
	return c.CoreV1().ConfigMaps(namespace)
}

func (c clientset) Nodes() nodeClient { return c.CoreV1().Nodes() }

func (c clientset) NetworkPolicies(namespace string) policyClient {
	return c.NetworkingV1().NetworkPolicies(namespace)
}

func (c clientset) SelfSubjectAccessReviews() reviewClient {
	return c.AuthorizationV1().SelfSubjectAccessReviews()
}

func (c clientset) Raw(ctx context.Context, path string) ([]byte, error) {
	return c.Discovery().RESTClient().Get().AbsPath(path).DoRaw(ctx)
}
