package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/version"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// checkTimeout covers all namespaces together.
const checkTimeout = 15 * time.Second

// permission is an RBAC verb on a resource.
type permission struct{ group, resource, verb, name string }

func (perm permission) String() string { return perm.verb + " " + perm.resource }

func requiredPermissions(installation, provider string, policy bool) []permission {
	required := []permission{
		{"", "pods", "create", ""},
		{"", "pods", "get", ""},
		{"", "pods", "list", ""},
		{"", "pods", "delete", ""},
		{"", "configmaps", "create", ""},
		{"", "configmaps", "get", ownerName(installation)},
	}
	if !policy {
		return required
	}
	const group, resource = "networking.k8s.io", "networkpolicies"
	name := policyName(installation, provider)
	return append(required, permission{group, resource, "create", ""}, permission{group, resource, "get", name},
		permission{group, resource, "update", name})
}

// Check reports, for each namespace, whether the API server is reachable and grants the required
// permissions. It modifies nothing.
func (p *Provider) Check(ctx context.Context) []providers.TargetStatus {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	serverVersion, err := p.version(ctx)
	all := make([]providers.TargetStatus, len(p.settings.namespaces))
	for i, namespace := range p.settings.namespaces {
		if err != nil {
			all[i] = failedStatus(namespace, err)
			continue
		}
		all[i] = p.checkNamespace(ctx, namespace)
		if all[i].Details == nil {
			all[i].Details = map[string]string{}
		}
		all[i].Details["version"] = serverVersion
	}
	return all
}

func (p *Provider) version(ctx context.Context) (string, error) {
	raw, err := call(ctx, p, func(ctx context.Context, c api) ([]byte, error) {
		return c.Raw(ctx, "/version")
	})
	if err != nil {
		return "", err
	}
	var info version.Info
	if json.Unmarshal(raw, &info) != nil || info.GitVersion == "" {
		return "", providerkit.Transientf("the response to /version is not from a Kubernetes API server")
	}
	return info.GitVersion, nil
}

// checkNamespace reviews each permission, then lists one Pod to confirm that reads work.
func (p *Provider) checkNamespace(ctx context.Context, namespace string) providers.TargetStatus {
	var denied []string
	details := map[string]string{}
	for _, perm := range requiredPermissions(p.installation, p.name, p.settings.policy) {
		allowed, err := p.isAllowed(ctx, namespace, perm)
		if err != nil {
			return failedStatus(namespace, err)
		}
		result := "allowed"
		if !allowed {
			result = "denied"
			denied = append(denied, perm.String())
		}
		details[perm.String()] = result
	}

	if len(denied) > 0 {
		return providers.TargetStatus{
			Target: namespace, Reason: providers.ReasonForbidden, Details: details,
			Message: "not allowed: " + strings.Join(denied, ", ") + "; apply the Role in deploy/kubernetes/rbac.yaml",
		}
	}

	if err := p.listOne(ctx, namespace); err != nil {
		return failedStatus(namespace, err)
	}
	status := providers.TargetStatus{Target: namespace, Ready: true, Reason: providers.ReasonReachable, Details: details}
	if p.policyOutdated(ctx, namespace) {
		status.Message = "the NetworkPolicy is out of date; create or replace a proxy in this namespace to update it"
	}
	return status
}

func (p *Provider) isAllowed(ctx context.Context, namespace string, perm permission) (bool, error) {
	review := &authorizationv1.SelfSubjectAccessReview{Spec: authorizationv1.SelfSubjectAccessReviewSpec{
		ResourceAttributes: &authorizationv1.ResourceAttributes{
			Namespace: namespace, Group: perm.group, Resource: perm.resource, Verb: perm.verb, Name: perm.name,
		},
	}}
	return call(ctx, p, func(ctx context.Context, c api) (bool, error) {
		resp, err := c.SelfSubjectAccessReviews().Create(ctx, review, metav1.CreateOptions{})
		return err == nil && resp.Status.Allowed, err
	})
}

func (p *Provider) listOne(ctx context.Context, namespace string) error {
	_, err := call(ctx, p, func(ctx context.Context, c api) (*corev1.PodList, error) {
		return c.Pods(namespace).List(ctx, metav1.ListOptions{LabelSelector: selectorOf(p.installation), Limit: 1})
	})
	return err
}

func failedStatus(namespace string, err error) providers.TargetStatus {
	return providers.TargetStatus{Target: namespace, Reason: checkReason(err), Message: withHint(err).Error()}
}

func checkReason(err error) string {
	status, isStatus := errors.AsType[*apierrors.StatusError](err)
	switch {
	case apierrors.IsUnauthorized(err):
		return providers.ReasonUnauthorized
	case apierrors.IsForbidden(err):
		return providers.ReasonForbidden
	case isStatus && !fromGateway(status.Status()):
		return providers.ReasonAPIError
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return providers.ReasonTimeout
	default:
		return providers.ReasonUnreachable
	}
}
