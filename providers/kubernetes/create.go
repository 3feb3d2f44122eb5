package kubernetes

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// create reads before it writes. The API server checks quota before name conflicts, so a retry
// could otherwise fail forever on the quota that its own Pod uses.
func (p *Provider) create(ctx context.Context, req providers.CreateRequest) error {
	if err := checkRequest(p.settings, req); err != nil {
		return err
	}
	ref := podRefFor(p.settings, req)
	pod, err := p.readPod(ctx, ref)
	switch {
	case err == nil:
		return adopt(pod, req)
	case !isNotFound(err, "pods", ref.name):
		return err
	case req.Installation != p.installation: // the Pod would never be listed
		return providerkit.Permanentf("installation: %q does not match the provider's, %q", req.Installation, p.installation)
	}
	owner, err := p.ensureOwner(ctx, ref.namespace)
	if err != nil {
		return err
	}
	if p.settings.policy {
		if err := p.ensurePolicy(ctx, ref.namespace, owner); err != nil {
			return err
		}
	}
	return p.createPod(ctx, podParams{
		provider: p.name, installation: p.installation, settings: p.settings, owner: owner, req: req,
	})
}

func (p *Provider) createPod(ctx context.Context, params podParams) error {
	want, err := buildPod(params)
	if err != nil {
		return err
	}
	ref := podRef{want.Namespace, want.Name}
	created, err := call(ctx, p, func(ctx context.Context, c api) (*corev1.Pod, error) {
		return c.Pods(ref.namespace).Create(ctx, want, metav1.CreateOptions{})
	})
	if apierrors.IsAlreadyExists(err) {
		return p.adoptAfterConflict(ctx, ref, params.req)
	}
	if err != nil {
		return err
	}
	if err := checkPod(created, ref); err != nil {
		return err
	}
	return p.verifyMarks(ctx, created, params.req)
}

// adoptAfterConflict reads the Pod that caused AlreadyExists, which may be foreign or
// terminating.
func (p *Provider) adoptAfterConflict(ctx context.Context, ref podRef, req providers.CreateRequest) error {
	pod, err := p.readPod(ctx, ref)
	if isNotFound(err, "pods", ref.name) {
		return providerkit.Transientf("a conflicting Pod disappeared before it could be read: %w", err)
	}
	if err != nil {
		return err
	}
	return adopt(pod, req)
}

// adopt returns nil if pod belongs to req and is not terminating.
func adopt(pod *corev1.Pod, req providers.CreateRequest) error {
	if err := checkOwner(pod, req); err != nil {
		return err
	}
	if pod.DeletionTimestamp != nil {
		return providerkit.Transientf("the previous Pod is still being deleted")
	}
	return nil
}

func checkOwner(pod *corev1.Pod, req providers.CreateRequest) error {
	found := providers.Holder{UID: pod.Labels[providers.MarkUID], Installation: pod.Labels[providers.MarkInstallation]}
	return providerkit.CheckOwner(req, found, pod.Labels[providers.MarkManaged] == providers.MarkManagedYes)
}

// verifyMarks deletes a new Pod whose marks an admission webhook changed, because it would
// otherwise leak.
func (p *Provider) verifyMarks(ctx context.Context, pod *corev1.Pod, req providers.CreateRequest) error {
	if checkOwner(pod, req) == nil {
		return nil
	}
	if err := p.deletePod(ctx, pod, nil); err != nil {
		return err
	}
	return providerkit.Permanentf("an admission webhook changed the Pod label %s, %s or %s; exempt these labels",
		providers.MarkManaged, providers.MarkUID, providers.MarkInstallation)
}
