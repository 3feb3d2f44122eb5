package kubernetes

import (
	"context"
	"log/slog"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

const (
	pageSize = 250
	// maxListAttempts bounds the restarts of a list whose continue token expires.
	maxListAttempts = 3
)

// Inventory lists the installation's Pods in every configured namespace, and names namespaces
// that fail in Omitted. It returns an error only if all fail.
func (p *Provider) Inventory(ctx context.Context) (providers.Inventory, error) {
	var all providers.Inventory
	failed := map[string]error{}
	for _, namespace := range p.settings.namespaces {
		pods, err := p.listPods(ctx, namespace)
		if err != nil {
			failed[namespace] = err
			all.Omitted = append(all.Omitted, namespace)
			continue
		}
		all.Instances = append(all.Instances, pods...)
	}
	if len(all.Omitted) == len(p.settings.namespaces) {
		return providers.Inventory{}, p.fail(ctx, providers.OpList, "", failed[all.Omitted[0]])
	}
	for _, namespace := range all.Omitted {
		p.reporter.Logger(ctx).LogAttrs(ctx, slog.LevelWarn, "kubernetes list omitted a namespace",
			slog.String("namespace", namespace), slog.String("error", withHint(failed[namespace]).Error()))
	}
	p.reporter.Logger(ctx).LogAttrs(ctx, providers.LevelOutcome, "kubernetes list",
		slog.Int("instances", len(all.Instances)),
		slog.String("omitted", strings.Join(all.Omitted, ",")))
	return all, nil
}

// listPods returns all of the installation's Pods in a namespace, never a partial list.
func (p *Provider) listPods(ctx context.Context, namespace string) (pods []providers.Instance, err error) {
	for range maxListAttempts {
		pods, err = p.listPages(ctx, namespace)
		if !apierrors.IsResourceExpired(err) {
			return pods, err
		}
	}
	return nil, err
}

// listPages converts each Pod as its page arrives, because a whole Pod takes many times as much memory.
func (p *Provider) listPages(ctx context.Context, namespace string) (pods []providers.Instance, _ error) {
	options := metav1.ListOptions{LabelSelector: selectorOf(p.installation), Limit: pageSize}
	var paging providerkit.Paging
	for {
		page, err := call(ctx, p, func(ctx context.Context, c api) (*corev1.PodList, error) {
			return c.Pods(namespace).List(ctx, options)
		})
		if err != nil {
			return nil, err
		}
		if page.ResourceVersion == "" {
			return nil, providerkit.Transientf("the response for namespace %q is not a PodList", namespace)
		}
		for _, pod := range page.Items {
			if p.inInstallation(&pod) { // do not rely on the server's filter
				pods = append(pods, toInstance(&pod, p.now()))
			}
		}
		options.Continue = page.Continue
		if options.Continue == "" {
			return pods, nil
		}
		if err := paging.Continue(options.Continue, len(pods)); err != nil {
			return nil, err
		}
	}
}

func (p *Provider) inInstallation(pod *corev1.Pod) bool {
	return pod.Labels[providers.MarkManaged] == providers.MarkManagedYes &&
		pod.Labels[providers.MarkInstallation] == p.installation
}

func selectorOf(installation string) string {
	return metav1.FormatLabelSelector(&metav1.LabelSelector{MatchLabels: installationLabels(installation)})
}
