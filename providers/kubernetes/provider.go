package kubernetes

import (
	"context"
	"io"
	"log/slog"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
)

// Type is the provider's type in the providers file.
const Type = "kubernetes"

var (
	_ providers.Provider     = (*Provider)(nil)
	_ providers.Inventorier  = (*Provider)(nil)
	_ providers.Checker      = (*Provider)(nil)
	_ providers.Profiler     = (*Provider)(nil)
	_ providers.Credentialed = (*Provider)(nil)
	_ io.Closer              = (*Provider)(nil)
)

// Provider manages proxy Pods in one cluster. It holds no instance state.
type Provider struct {
	name         string
	installation string
	reporter     providerkit.Reporter
	settings     settings
	connection   connection
	callTimeout  time.Duration
	now          func() time.Time
}

// New validates cfg and returns a provider. It makes no API calls. Credential files may be
// missing, but must be valid if they exist.
func New(ctx context.Context, name, installation string, cfg Config) (*Provider, error) {
	if err := providerkit.CheckNames(name, installation); err != nil {
		return nil, err
	}
	set, err := cfg.resolve()
	if err != nil {
		return nil, err
	}
	if _, err := set.access.read(); err != nil && classify(err, "", "") == providers.ErrPermanent {
		return nil, err
	}
	if set.access.insecure {
		providers.Logger(ctx).LogAttrs(ctx, slog.LevelWarn, "kubernetes TLS verification is disabled",
			slog.String("provider", name), slog.String("key", "insecureSkipTLSVerify"))
	}
	if cfg.DeniedTargets == nil {
		providers.Logger(ctx).LogAttrs(ctx, slog.LevelWarn,
			"kubernetes proxies can reach the cluster and private networks; list the ranges to deny, or [] to allow them",
			slog.String("provider", name), slog.String("key", "deniedTargets"))
	}
	return &Provider{
		name: name, installation: installation, settings: set, callTimeout: callTimeout, now: time.Now,
		connection: &clientCache{access: set.access, limiter: newRateLimiter(set.qps, set.burst)},
		reporter:   providerkit.Reporter{Type: Type, Name: name},
	}, nil
}

// CredentialFiles returns the kubeconfig, or the service account's token and CA files.
func (p *Provider) CredentialFiles() []string { return p.settings.access.files() }

// Close closes idle connections.
func (p *Provider) Close() error {
	p.connection.close()
	return nil
}

// Create submits the Pod and returns without waiting for it to start.
func (p *Provider) Create(ctx context.Context, req providers.CreateRequest) (string, error) {
	id := podRefFor(p.settings, req).id()
	if err := p.create(ctx, req); err != nil {
		return "", p.fail(ctx, providers.OpCreate, id, err)
	}
	p.reporter.Success(ctx, providers.OpCreate, id, slog.Int("attempt", req.Attempt),
		slog.Int("cloudInitBytesIgnored", len(req.CloudInit)))
	return id, nil
}

// Get reads the Pod, bypassing the API server's cache.
func (p *Provider) Get(ctx context.Context, id string) (*providers.Instance, error) {
	ref, err := parseID(id)
	if err != nil {
		return nil, p.fail(ctx, providers.OpGet, id, err)
	}
	pod, err := p.readPod(ctx, ref)
	if err != nil {
		return nil, p.fail(ctx, providers.OpGet, id, err)
	}
	instance := toInstance(pod, p.now())
	p.reporter.Success(ctx, providers.OpGet, id,
		slog.String("state", string(instance.State)), slog.String("reason", instance.Reason))
	return &instance, nil
}

// Delete requests the Pod's deletion and returns without waiting.
func (p *Provider) Delete(ctx context.Context, id string) error {
	ref, err := parseID(id)
	if err == nil {
		err = p.delete(ctx, ref)
	}
	if err != nil {
		return p.fail(ctx, providers.OpDelete, id, err)
	}
	p.reporter.Success(ctx, providers.OpDelete, id)
	return nil
}

// ListByTag returns the instances that Inventory finds.
func (p *Provider) ListByTag(ctx context.Context) ([]providers.Instance, error) {
	inventory, err := p.Inventory(ctx)
	return inventory.Instances, err
}

// readPod omits resourceVersion, which makes the read consistent.
func (p *Provider) readPod(ctx context.Context, ref podRef) (*corev1.Pod, error) {
	pod, err := call(ctx, p, func(ctx context.Context, c api) (*corev1.Pod, error) {
		return c.Pods(ref.namespace).Get(ctx, ref.name, metav1.GetOptions{})
	})
	if err != nil {
		return nil, err
	}
	return pod, checkPod(pod, ref)
}

// checkPod verifies that a response is the requested Pod. Even "{}" decodes without error.
func checkPod(pod *corev1.Pod, ref podRef) error {
	if pod.Name != ref.name || pod.Namespace != ref.namespace || pod.UID == "" {
		return providerkit.Transientf("the response is not Pod %q", ref.id())
	}
	return nil
}

// fail classifies, logs and wraps err.
func (p *Provider) fail(ctx context.Context, op, id string, err error) error {
	name := ""
	if ref, parseErr := parseID(id); parseErr == nil {
		name = ref.name
	}
	return p.reporter.Fail(ctx, classify(err, op, name), op, id, withRetryAfter(withHint(err)))
}

// Places implements cloudapi.Placed. The server selects the cluster, whatever the token is.
func (p *Provider) Places() (places []string) {
	access, err := p.settings.access.read()
	if err != nil {
		return nil
	}
	for _, namespace := range p.settings.namespaces {
		places = append(places, cloudapi.Place(access.rest.Host, namespace))
	}
	return places
}
