package kubernetes_test

import (
	"encoding/json"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/harness/kubeapi"
)

const (
	owner  = "egressfleet.production"
	policy = "egressfleet.production.kubernetes"
)

// conflictWith stores pod, if not nil, and fails the create with AlreadyExists.
func (f *fixture) conflictWith(t *testing.T, pod *corev1.Pod) kubeapi.Fault {
	return kubeapi.Only("create", "pods", func(w http.ResponseWriter, r *http.Request, a kubeapi.Action) bool {
		if pod != nil {
			f.server.Put(t, kubeapi.PodIn(namespace, pod.Name), pod)
		}
		exists := apierrors.NewAlreadyExists(schema.GroupResource{Resource: "pods"}, a.Name)
		return kubeapi.FailWith(exists)(w, r, a)
	})
}

func TestCreate_ChecksOwnerAfterConflict(t *testing.T) {
	t.Parallel()
	req := request("u")
	foreign, unmarked, terminating := markedPod(req), markedPod(req), markedPod(req)
	foreign.Labels[providers.MarkUID] = "other"
	unmarked.Labels = nil
	terminating.DeletionTimestamp = &metav1.Time{Time: time.Now()}
	terminating.Finalizers = []string{"example.com/hold"}
	for name, c := range map[string]struct {
		pod  *corev1.Pod
		want providers.Class
	}{
		"own Pod":              {markedPod(req), ""},
		"foreign Pod":          {foreign, providers.ErrPermanent},
		"unmarked Pod":         {unmarked, providers.ErrPermanent},
		"own Pod, terminating": {terminating, providers.ErrTransient},
		"already deleted":      {nil, providers.ErrTransient},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			f.server.Break(f.conflictWith(t, c.pod))
			id, err := f.Create(t.Context(), req)
			require.Equal(t, c.want, providers.ClassOf(err), "%v", err)
			if c.want == "" {
				require.Equal(t, namespace+"/"+req.Name, id)
			}
		})
	}
}

// The first create loses its response, and its Pod uses up the quota.
func TestCreate_FindsOwnPodWhenQuotaIsFull(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	restore := f.server.Break(kubeapi.Only("create", "pods", f.server.DropResponse))
	_, err := f.Create(t.Context(), request("u"))
	require.ErrorIs(t, err, providers.ErrTransient)
	restore()
	f.server.Break(kubeapi.Only("create", "pods", kubeapi.FailWith(kubeapi.OverQuota())))
	_, err = f.Create(t.Context(), request("u"))
	require.NoError(t, err)
	_, err = f.Create(t.Context(), request("v"))
	require.ErrorIs(t, err, providers.ErrQuotaExceeded)
}

func TestCreate_DeletesPodWithStrippedMarks(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	req := request("u")
	stripped := markedPod(req)
	delete(stripped.Labels, providers.MarkUID)
	f.server.Break(kubeapi.Only("create", "pods", func(w http.ResponseWriter, r *http.Request, a kubeapi.Action) bool {
		f.server.Put(t, kubeapi.PodIn(namespace, req.Name), stripped)
		body, err := json.Marshal(f.server.Pods(t)[0])
		require.NoError(t, err)
		return kubeapi.Body(http.StatusCreated, map[string]string{"Content-Type": "application/json"}, body)(w, r, a)
	}))
	_, err := f.Create(t.Context(), req)
	require.ErrorIs(t, err, providers.ErrPermanent)
	require.ErrorContains(t, err, "admission webhook")
	require.NotNil(t, f.server.Pods(t)[0].DeletionTimestamp)
}

func TestCreate_SetsOwnerReferences(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for _, uid := range []string{"a", "b"} {
		_, err := f.Create(t.Context(), request(uid))
		require.NoError(t, err)
	}
	ref := kubeapi.Action{Resource: "configmaps", Namespace: namespace, Name: owner}
	found := kubeapi.Get[*corev1.ConfigMap](t, f.server, ref)
	require.Equal(t, installation, found.Labels[providers.MarkInstallation])
	rule := kubeapi.Get[*networkingv1.NetworkPolicy](t, f.server, policyRef())
	require.Equal(t, found.UID, rule.OwnerReferences[0].UID)
	pods := f.server.Pods(t)
	require.Len(t, pods, 2)
	for _, pod := range pods {
		want := metav1.OwnerReference{APIVersion: "v1", Kind: "ConfigMap", Name: owner, UID: found.UID, Controller: new(true)}
		require.Equal(t, []metav1.OwnerReference{want}, pod.OwnerReferences)
	}
}

func policyRef() kubeapi.Action {
	return kubeapi.Action{Group: "networking.k8s.io", Resource: "networkpolicies", Namespace: namespace, Name: policy}
}

// Kubernetes would garbage-collect the Pod along with a terminating or foreign owner.
func TestCreate_ValidatesOwnerConfigMap(t *testing.T) {
	t.Parallel()
	ref := kubeapi.Action{Resource: "configmaps", Namespace: namespace, Name: owner}
	newOwner := func() *corev1.ConfigMap {
		return &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{
			Name: owner, Namespace: namespace, Labels: map[string]string{providers.MarkInstallation: installation},
		}}
	}
	foreign, terminating := newOwner(), newOwner()
	foreign.Labels = nil
	terminating.DeletionTimestamp, terminating.Finalizers = &metav1.Time{Time: time.Now()}, []string{"foregroundDeletion"}
	for name, c := range map[string]struct {
		owner *corev1.ConfigMap
		want  providers.Class
	}{
		"foreign":     {foreign, providers.ErrPermanent},
		"terminating": {terminating, providers.ErrTransient},
		"ours":        {newOwner(), ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			f.server.Put(t, ref, c.owner)
			_, err := f.Create(t.Context(), request("u"))
			require.Equal(t, c.want, providers.ClassOf(err), "%v", err)
		})
	}
}
