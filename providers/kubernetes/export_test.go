package kubernetes

import (
	"context"
	"crypto/sha256"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/egressfleet/egressfleet/providers"
)

func SetCallTimeout(p *Provider, timeout time.Duration) { p.callTimeout = timeout }

// WatchCalls calls observe with the context of every later call.
func WatchCalls(p *Provider, observe func(context.Context)) {
	p.connection = watchedConnection{p.connection, observe}
}

type watchedConnection struct {
	connection
	observe func(context.Context)
}

func (w watchedConnection) client(ctx context.Context) (api, [sha256.Size]byte, error) {
	w.observe(ctx)
	return w.connection.client(ctx)
}

func Classify(err error, op, name string) providers.Class { return classify(err, op, name) }

func Hint(err error) string { return certificateHint(err) }

func SquidConf(p *Provider, port int) string { return squidConf(port, p.settings.ranges, false) }

func SetClock(p *Provider, now func() time.Time) { p.now = now }

// BuildPod validates req and returns the Pod that Create would submit.
func BuildPod(p *Provider, req providers.CreateRequest) (*corev1.Pod, error) {
	if err := checkRequest(p.settings, req); err != nil {
		return nil, err
	}
	owner := metav1.OwnerReference{APIVersion: "v1", Kind: "ConfigMap", Name: ownerName(p.installation), UID: "owner"}
	return buildPod(podParams{
		provider: p.name, installation: p.installation, settings: p.settings, owner: owner, req: req,
	})
}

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
