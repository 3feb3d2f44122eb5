package kubernetes

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// ownerName names the ConfigMap that owns an installation's objects in a namespace. Deleting it
// deletes them all. Installation names contain no dots, so the dot is an unambiguous separator.
func ownerName(installation string) string { return "egressfleet." + installation }

func ownerConfigMap(namespace, installation string) *corev1.ConfigMap {
	return &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{
			Name: ownerName(installation), Namespace: namespace, Labels: installationLabels(installation),
		},
		Data: map[string]string{
			"about": "The owner of all that egressfleet's installation " + installation +
				" has in this namespace. Deleting it deletes every proxy of it here.",
		},
	}
}

// installationLabels returns the marks that all of an installation's objects share.
func installationLabels(installation string) map[string]string {
	return map[string]string{
		providers.MarkManaged: providers.MarkManagedYes, providers.MarkInstallation: installation,
	}
}

// ensureOwner gets or creates the owner ConfigMap. The result is not cached, because a Pod that
// refers to a stale owner UID is garbage-collected immediately.
func (p *Provider) ensureOwner(ctx context.Context, namespace string) (metav1.OwnerReference, error) {
	found, err := p.readOwner(ctx, namespace)
	if apierrors.IsNotFound(err) {
		found, err = call(ctx, p, func(ctx context.Context, c api) (*corev1.ConfigMap, error) {
			return c.ConfigMaps(namespace).Create(ctx, ownerConfigMap(namespace, p.installation), metav1.CreateOptions{})
		})
		if apierrors.IsAlreadyExists(err) {
			found, err = p.readOwner(ctx, namespace)
		}
	}
	if err != nil {
		return metav1.OwnerReference{}, fmt.Errorf("owner ConfigMap: %w", err)
	}
	return ownerReference(found, p.installation)
}

func (p *Provider) readOwner(ctx context.Context, namespace string) (*corev1.ConfigMap, error) {
	return call(ctx, p, func(ctx context.Context, c api) (*corev1.ConfigMap, error) {
		return c.ConfigMaps(namespace).Get(ctx, ownerName(p.installation), metav1.GetOptions{})
	})
}

func ownerReference(m *corev1.ConfigMap, installation string) (metav1.OwnerReference, error) {
	switch {
	case m.UID == "" || m.Name != ownerName(installation):
		return metav1.OwnerReference{}, providerkit.Transientf("the response is not ConfigMap %q", ownerName(installation))
	case m.DeletionTimestamp != nil:
		return metav1.OwnerReference{}, providerkit.Transientf("owner ConfigMap %q is being deleted", m.Name)
	case m.Labels[providers.MarkInstallation] != installation:
		return metav1.OwnerReference{}, providerkit.Permanentf("ConfigMap %q has another owner: label %s is %q, want %q",
			m.Name, providers.MarkInstallation, m.Labels[providers.MarkInstallation], installation)
	}
	return metav1.OwnerReference{APIVersion: "v1", Kind: "ConfigMap", Name: m.Name, UID: m.UID}, nil
}
