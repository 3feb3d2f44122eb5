package kubernetes

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// policyName names the provider's NetworkPolicy. One policy covers all its Pods, since they
// allow the same clients and listen only on the proxy port.
func policyName(installation, provider string) string {
	return ownerName(installation) + "." + provider
}

func (p *Provider) networkPolicy(namespace string) *networkingv1.NetworkPolicy {
	selector := installationLabels(p.installation)
	selector[labelProvider] = p.name
	return &networkingv1.NetworkPolicy{
		ObjectMeta: metav1.ObjectMeta{
			Name: policyName(p.installation, p.name), Namespace: namespace, Labels: installationLabels(p.installation),
		},
		Spec: networkingv1.NetworkPolicySpec{
			PodSelector: metav1.LabelSelector{MatchLabels: selector},
			PolicyTypes: []networkingv1.PolicyType{networkingv1.PolicyTypeIngress},
			Ingress: []networkingv1.NetworkPolicyIngressRule{{
				From:  p.settings.peers,
				Ports: []networkingv1.NetworkPolicyPort{{Protocol: new(corev1.ProtocolTCP)}},
			}},
		},
	}
}

// ensurePolicy creates or updates the policy. It runs before the Pod is created, so the Pod is
// never unprotected.
func (p *Provider) ensurePolicy(ctx context.Context, namespace string, owner metav1.OwnerReference) error {
	want := p.networkPolicy(namespace)
	want.OwnerReferences = []metav1.OwnerReference{owner}
	found, err := p.readPolicy(ctx, namespace)
	switch {
	case apierrors.IsNotFound(err):
		err = p.createPolicy(ctx, want)
	case err == nil:
		err = p.updatePolicy(ctx, found, want)
	}
	if err != nil {
		return fmt.Errorf("NetworkPolicy %q: %w", want.Name, err)
	}
	return nil
}

func (p *Provider) readPolicy(ctx context.Context, namespace string) (*networkingv1.NetworkPolicy, error) {
	return call(ctx, p, func(ctx context.Context, c api) (*networkingv1.NetworkPolicy, error) {
		return c.NetworkPolicies(namespace).Get(ctx, policyName(p.installation, p.name), metav1.GetOptions{})
	})
}

// policyOutdated reports whether the next create would update the policy. It is false if the
// policy cannot be read.
func (p *Provider) policyOutdated(ctx context.Context, namespace string) bool {
	if !p.settings.policy {
		return false
	}
	found, err := p.readPolicy(ctx, namespace)
	return err == nil && !equality.Semantic.DeepEqual(found.Spec, p.networkPolicy(namespace).Spec)
}

func (p *Provider) createPolicy(ctx context.Context, want *networkingv1.NetworkPolicy) error {
	_, err := call(ctx, p, func(ctx context.Context, c api) (*networkingv1.NetworkPolicy, error) {
		return c.NetworkPolicies(want.Namespace).Create(ctx, want, metav1.CreateOptions{})
	})
	if apierrors.IsAlreadyExists(err) {
		return nil // a concurrent Create won
	}
	return err
}

func (p *Provider) updatePolicy(ctx context.Context, found, want *networkingv1.NetworkPolicy) error {
	if found.Name != want.Name {
		return providerkit.Transientf("the response is not NetworkPolicy %q", want.Name)
	}
	if found.Labels[providers.MarkInstallation] != p.installation {
		return providerkit.Permanentf("it has another owner: label %s is %q, want %q",
			providers.MarkInstallation, found.Labels[providers.MarkInstallation], p.installation)
	}
	if equality.Semantic.DeepEqual(found.Spec, want.Spec) {
		return nil
	}
	updated := found.DeepCopy()
	updated.Spec = want.Spec
	updated.OwnerReferences = want.OwnerReferences
	_, err := call(ctx, p, func(ctx context.Context, c api) (*networkingv1.NetworkPolicy, error) {
		return c.NetworkPolicies(want.Namespace).Update(ctx, updated, metav1.UpdateOptions{})
	})
	return err
}
