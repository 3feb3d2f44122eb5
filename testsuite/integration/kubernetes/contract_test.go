//go:build integration && linux

package kubernetes

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/kubernetes"
	"github.com/egressfleet/egressfleet/testsuite/harness/kubelab"
	"github.com/egressfleet/egressfleet/testsuite/providertest"
)

// tenants maps each provider under test to its tenant.
type tenants struct {
	cluster *kubelab.Cluster
	all     sync.Map
}

func (m *tenants) of(t *testing.T, p providers.Provider) *tenant {
	t.Helper()
	tn, ok := m.all.Load(p)
	require.True(t, ok)
	return tn.(*tenant)
}

// reopen returns a second provider for p's tenant.
func (m *tenants) reopen(t *testing.T, p providers.Provider, installation string) providers.Provider {
	t.Helper()
	tn := m.of(t, p)
	other, err := kubernetes.New(t.Context(), providerName, installation, tn.cfg)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, other.Close()) })
	m.all.Store(providers.Provider(other), tn)
	return other
}

// Runs the cases that need no fault injection, which confirms that kubeapi matches a real
// server.
func TestContract(t *testing.T) {
	m := &tenants{cluster: newCluster(t)}
	ran := providertest.Suite{
		New: func(t *testing.T) providers.Provider {
			tn := newTenant(t, m.cluster, unthrottled)
			m.all.Store(tn.Provider, tn)
			return tn.Provider
		},
		Installation: installation, Name: providerName,
		Secrets: []string{m.cluster.Config(user).BearerToken},
		Checker: true, Inventory: true, ListsState: true,
		Lab: m.hooks(), RunningWithin: timeout, GoneWithin: timeout, PromptWithin: 10 * time.Second, Poll: tick,
	}.Run(t)
	require.NotEmpty(t, ran)
}

func (m *tenants) hooks() providertest.Lab {
	return providertest.Lab{
		Reopen: func(t *testing.T, p providers.Provider) providers.Provider { return m.reopen(t, p, installation) },
		Neighbour: func(t *testing.T, p providers.Provider, other string) providers.Provider {
			m.of(t, p).grant(slices.Concat(documentedRules(t), shippedRules(t, other)))
			return m.reopen(t, p, other)
		},
		Plant: func(t *testing.T, p providers.Provider) []string {
			tn := m.of(t, p)
			foreign := marks(request(1))
			foreign[providers.MarkInstallation] = "elsewhere"
			tn.createPod(t, "bare", nil)
			tn.createPod(t, "foreign", foreign)
			return []string{tn.namespace + "/bare", tn.namespace + "/foreign"}
		},
		Squat: func(t *testing.T, p providers.Provider, req providers.CreateRequest, missing string) {
			labels := marks(req)
			delete(labels, missing)
			m.of(t, p).createPod(t, req.Name, labels)
		},
		Leftovers: func(t *testing.T, p providers.Provider, uid string) (left []string) {
			for _, pod := range m.of(t, p).pods() {
				if pod.Labels[providers.MarkUID] == uid {
					left = append(left, pod.Name)
				}
			}
			return left
		},
		Refuse:  func(t *testing.T, p providers.Provider) func() { return m.of(t, p).invalidateToken(t) },
		Exhaust: func(t *testing.T, p providers.Provider) func() { return m.of(t, p).exhaustQuota(t) },
	}
}

func marks(req providers.CreateRequest) map[string]string {
	return map[string]string{
		providers.MarkManaged: providers.MarkManagedYes, providers.MarkUID: req.UID,
		providers.MarkInstallation: req.Installation,
	}
}

// createPod creates a Pod directly, bypassing the provider.
func (tn *tenant) createPod(t *testing.T, name string, labels map[string]string) {
	t.Helper()
	pods := tn.Admin.CoreV1().Pods(tn.namespace)
	_, err := pods.Create(t.Context(), &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: name, Labels: labels},
		Spec: corev1.PodSpec{
			SecurityContext: &corev1.PodSecurityContext{
				RunAsNonRoot: new(true), RunAsUser: new(int64(13)),
				SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault},
			},
			Containers: []corev1.Container{{
				Name: "other", Image: "other", SecurityContext: &corev1.SecurityContext{
					AllowPrivilegeEscalation: new(false), Capabilities: &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}},
				},
			}},
		},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
}

func (tn *tenant) invalidateToken(t *testing.T) (restore func()) {
	t.Helper()
	unknown := tn.Config(user)
	unknown.BearerToken = "invalid-token"
	require.NoError(t, kubelab.WriteKubeconfig(tn.cfg.Kubeconfig, unknown))
	return func() { require.NoError(t, kubelab.WriteKubeconfig(tn.cfg.Kubeconfig, tn.Config(user))) }
}

func (tn *tenant) exhaustQuota(t *testing.T) (restore func()) {
	t.Helper()
	quotas := tn.Admin.CoreV1().ResourceQuotas(tn.namespace)
	_, err := quotas.Create(t.Context(), &corev1.ResourceQuota{
		ObjectMeta: metav1.ObjectMeta{Name: "none"},
		Spec:       corev1.ResourceQuotaSpec{Hard: corev1.ResourceList{corev1.ResourcePods: resource.MustParse("0")}},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		q, err := quotas.Get(t.Context(), "none", metav1.GetOptions{})
		return err == nil && len(q.Status.Hard) == 1
	}, timeout, tick)
	return func() { // may be called twice
		err := quotas.Delete(context.WithoutCancel(t.Context()), "none", metav1.DeleteOptions{})
		require.True(t, err == nil || apierrors.IsNotFound(err), err)
	}
}
