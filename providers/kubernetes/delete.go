package kubernetes

import (
	"context"
	"log/slog"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

func (p *Provider) delete(ctx context.Context, ref podRef) error {
	pod, err := p.readPod(ctx, ref)
	if isNotFound(err, "pods", ref.name) {
		return nil
	}
	if err != nil {
		return err
	}
	if pod.Labels[providers.MarkManaged] != providers.MarkManagedYes {
		return providerkit.Permanentf("refusing to delete a Pod that is %s: label %s is %q",
			plaintext.NotManaged, providers.MarkManaged, pod.Labels[providers.MarkManaged])
	}
	if pod.DeletionTimestamp == nil {
		return p.deletePod(ctx, pod, nil)
	}
	return p.forceDeleteIfNodeGone(ctx, pod)
}

// forceDeleteIfNodeGone force-deletes a stuck Pod whose Node was removed, since no kubelet will
// confirm the deletion. An unresponsive node may still be running the proxy, so its Pods are
// left alone.
func (p *Provider) forceDeleteIfNodeGone(ctx context.Context, pod *corev1.Pod) error {
	if !overdue(pod, p.now()) || pod.Spec.NodeName == "" {
		return nil
	}
	_, err := call(ctx, p, func(ctx context.Context, c api) (*corev1.Node, error) {
		return c.Nodes().Get(ctx, pod.Spec.NodeName, metav1.GetOptions{})
	})
	if isNotFound(err, "nodes", pod.Spec.NodeName) {
		return p.deletePod(ctx, pod, new(int64(0)))
	}
	reason := "the node still exists"
	if err != nil {
		reason = err.Error()
	}
	p.reporter.Logger(ctx).LogAttrs(ctx, providers.LevelOutcome, "kubernetes delete is waiting for the node",
		slog.String("providerID", podRef{pod.Namespace, pod.Name}.id()), slog.String("node", pod.Spec.NodeName),
		slog.String("why", reason))
	return nil
}

// deletePod uses a UID precondition, so that a newer Pod with the same name survives. grace is
// in seconds; nil uses the Pod's own.
func (p *Provider) deletePod(ctx context.Context, pod *corev1.Pod, grace *int64) error {
	_, err := call(ctx, p, func(ctx context.Context, c api) (struct{}, error) {
		return struct{}{}, c.Pods(pod.Namespace).Delete(ctx, pod.Name, metav1.DeleteOptions{
			GracePeriodSeconds: grace, Preconditions: &metav1.Preconditions{UID: &pod.UID},
		})
	})
	if isNotFound(err, "pods", pod.Name) || apierrors.IsConflict(err) {
		return nil // already deleted or replaced
	}
	return err
}
