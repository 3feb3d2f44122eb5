//go:build integration && linux

package kubernetes

import (
	"testing"

	"github.com/stretchr/testify/require"
	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/egressfleet/egressfleet/providers"
)

func TestCreate_ReportsQuotaUntilFreed(t *testing.T) {
	tn := newTenant(t, newCluster(t))
	quotas := tn.Admin.CoreV1().ResourceQuotas(tn.namespace)
	hard := corev1.ResourceList{corev1.ResourcePods: resource.MustParse("1")}
	_, err := quotas.Create(t.Context(), &corev1.ResourceQuota{
		ObjectMeta: metav1.ObjectMeta{Name: "few"}, Spec: corev1.ResourceQuotaSpec{Hard: hard},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	require.Eventually(t, func() bool { // a quota is enforced only once its status is set
		q, err := quotas.Get(t.Context(), "few", metav1.GetOptions{})
		return err == nil && len(q.Status.Hard) == 1
	}, timeout, tick)

	first, err := tn.Create(t.Context(), request(1))
	require.NoError(t, err)
	_, err = tn.Create(t.Context(), request(1))
	require.NoError(t, err, "a repeated create needs no quota")
	_, err = tn.Create(t.Context(), request(2))
	require.ErrorIs(t, err, providers.ErrQuotaExceeded)
	require.ErrorContains(t, err, "few")
	tn.deleteAndWait(first)
	var second string
	require.Eventually(t, func() bool { // quota usage is updated asynchronously
		second, err = tn.Create(t.Context(), request(2))
		require.True(t, err == nil || providers.ClassOf(err) == providers.ErrQuotaExceeded, err)
		return err == nil
	}, timeout, tick)
	tn.deleteAndWait(second)
}

// A policy denial needs a configuration change, whereas an unreachable webhook may recover.
func TestCreate_ClassifiesAdmissionFailures(t *testing.T) {
	c := newCluster(t)
	denied := newTenant(t, c)
	policies := c.Admin.AdmissionregistrationV1().ValidatingAdmissionPolicies()
	_, err := policies.Create(t.Context(), &admissionv1.ValidatingAdmissionPolicy{
		ObjectMeta: metav1.ObjectMeta{Name: "no-proxies"},
		Spec: admissionv1.ValidatingAdmissionPolicySpec{
			MatchConstraints: &admissionv1.MatchResources{ResourceRules: []admissionv1.NamedRuleWithOperations{{
				RuleWithOperations: createsPods(),
			}}},
			Validations: []admissionv1.Validation{{Expression: "false", Message: "no proxies here"}},
		},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	_, err = c.Admin.AdmissionregistrationV1().ValidatingAdmissionPolicyBindings().Create(t.Context(),
		&admissionv1.ValidatingAdmissionPolicyBinding{
			ObjectMeta: metav1.ObjectMeta{Name: "no-proxies"},
			Spec: admissionv1.ValidatingAdmissionPolicyBindingSpec{
				PolicyName: "no-proxies", ValidationActions: []admissionv1.ValidationAction{admissionv1.Deny},
				MatchResources: &admissionv1.MatchResources{NamespaceSelector: selectNamespace(denied.namespace)},
			},
		}, metav1.CreateOptions{})
	require.NoError(t, err)
	denied.waitRejected("no proxies here", providers.ErrPermanent)

	unreachable := newTenant(t, c)
	_, err = c.Admin.AdmissionregistrationV1().ValidatingWebhookConfigurations().Create(t.Context(),
		&admissionv1.ValidatingWebhookConfiguration{
			ObjectMeta: metav1.ObjectMeta{Name: "away"},
			Webhooks: []admissionv1.ValidatingWebhook{{
				Name: "away.example.com", AdmissionReviewVersions: []string{"v1"},
				ClientConfig:      admissionv1.WebhookClientConfig{URL: new("https://127.0.0.1:9/")}, // nothing listens there
				Rules:             []admissionv1.RuleWithOperations{createsPods()},
				NamespaceSelector: selectNamespace(unreachable.namespace), FailurePolicy: new(admissionv1.Fail),
				SideEffects: new(admissionv1.SideEffectClassNone),
			}},
		}, metav1.CreateOptions{})
	require.NoError(t, err)
	unreachable.waitRejected("away.example.com", providers.ErrTransient)
}

// waitRejected retries a create until admission rejects it, and checks the error.
func (tn *tenant) waitRejected(message string, class providers.Class) {
	tn.t.Helper()
	require.Eventually(tn.t, func() bool {
		id, err := tn.Create(tn.t.Context(), request(1))
		if err == nil {
			tn.deleteAndWait(id)
			return false
		}
		require.ErrorContains(tn.t, err, message)
		require.ErrorIs(tn.t, err, class)
		return true
	}, timeout, tick)
	require.Empty(tn.t, tn.pods())
}

func createsPods() admissionv1.RuleWithOperations {
	return admissionv1.RuleWithOperations{
		Operations: []admissionv1.OperationType{admissionv1.Create},
		Rule:       admissionv1.Rule{APIGroups: []string{""}, APIVersions: []string{"v1"}, Resources: []string{"pods"}},
	}
}

func selectNamespace(name string) *metav1.LabelSelector {
	return &metav1.LabelSelector{MatchLabels: map[string]string{corev1.LabelMetadataName: name}}
}

func TestProvider_HandlesNamespaceDeletion(t *testing.T) {
	c := newCluster(t)
	trackPods(t, c)
	tn := newTenant(t, c)
	req := request(1)
	req.Placement.Zone = "nowhere" // unscheduled, so kwok leaves the finalizer alone
	id, err := tn.Create(t.Context(), req)
	require.NoError(t, err)
	// The Role is deleted with its namespace, so grant cluster-wide access.
	require.NoError(t, c.GrantEverywhere(t.Context(), user, documentedRules(t)))
	pods := tn.Admin.CoreV1().Pods(tn.namespace)
	// A finalizer keeps the namespace terminating. Patch, because an update could conflict with
	// the scheduler.
	finalizers := func(patch string) {
		_, err := pods.Patch(t.Context(), request(1).Name, types.MergePatchType,
			[]byte(`{"metadata":{"finalizers":`+patch+`}}`), metav1.PatchOptions{})
		require.NoError(t, err)
	}
	finalizers(`["example.com/wait"]`)

	require.NoError(t, tn.Admin.CoreV1().Namespaces().Delete(t.Context(), tn.namespace, metav1.DeleteOptions{}))
	require.Eventually(t, func() bool {
		inst, err := tn.Get(t.Context(), id)
		require.NoError(t, err, "a terminating Pod still exists")
		return inst.Deleting && inst.State != providers.StateRunning
	}, timeout, tick)
	_, err = tn.Create(t.Context(), request(2))
	require.Error(t, err)
	require.Contains(t, []providers.Class{providers.ErrPermanent, providers.ErrTransient}, providers.ClassOf(err), err)
	require.NoError(t, tn.Delete(t.Context(), id), "Delete is idempotent")

	finalizers("null")
	require.Eventually(t, func() bool {
		_, err := tn.Admin.CoreV1().Namespaces().Get(t.Context(), tn.namespace, metav1.GetOptions{})
		return apierrors.IsNotFound(err)
	}, timeout, tick)
	_, err = tn.Get(t.Context(), id)
	require.ErrorIs(t, err, providers.ErrNotFound)
	require.NoError(t, tn.Delete(t.Context(), id))
	_, err = tn.Create(t.Context(), request(2))
	require.ErrorIs(t, err, providers.ErrPermanent)
	require.ErrorContains(t, err, tn.namespace)
}
