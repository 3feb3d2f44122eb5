package kubernetes_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/kubernetes"
	"github.com/egressfleet/egressfleet/testsuite/harness/kubeapi"
)

const nodesPath = "../../deploy/kubernetes/rbac-nodes.yaml"

// stuckPod returns the ID of a terminating Pod whose kubelet does not respond.
func (f *fixture) stuckPod(t *testing.T) string {
	t.Helper()
	id, err := f.Create(t.Context(), request("u"))
	require.NoError(t, err)
	f.server.Change(t, namespace, providers.NameFromUID("u"), func(pod *corev1.Pod) {
		pod.Spec.NodeName = kubeapi.LostNode
	})
	require.NoError(t, f.Delete(t.Context(), id))
	return id
}

func (f *fixture) skipGracePeriod() {
	kubernetes.SetClock(f.Provider.(*kubernetes.Provider), func() time.Time { return time.Now().Add(time.Hour) })
}

func (f *fixture) deleting(t *testing.T, id string) bool {
	t.Helper()
	found, err := f.Get(t.Context(), id)
	require.NoError(t, err, "the Pod must still exist")
	require.Equal(t, providers.StateTerminated, found.State)
	return found.Deleting
}

func TestDelete_ForcesWhenNodeIsGone(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.server.Grant(kubeapi.Rules(t, nodesPath, installation))
	id := f.stuckPod(t)
	require.True(t, f.deleting(t, id))
	before := len(f.server.Calls())
	require.NoError(t, f.Delete(t.Context(), id))
	require.Equal(t, []string{"get pods"}, f.server.Calls()[before:], "no second delete within the grace period")
	f.skipGracePeriod()
	require.False(t, f.deleting(t, id), "an overdue Pod needs another Delete")
	require.NoError(t, f.Delete(t.Context(), id))
	_, err := f.Get(t.Context(), id)
	require.ErrorIs(t, err, providers.ErrNotFound)
}

func TestDelete_WaitsForUnresponsiveNode(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.server.Grant(kubeapi.Rules(t, nodesPath, installation))
	f.server.Put(t, kubeapi.Action{Resource: "nodes", Name: kubeapi.LostNode},
		&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: kubeapi.LostNode}})
	id := f.stuckPod(t)
	f.skipGracePeriod()
	require.NoError(t, f.Delete(t.Context(), id))
	f.deleting(t, id)
}

func TestDelete_WaitsWithoutNodePermission(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id := f.stuckPod(t)
	f.skipGracePeriod()
	require.NoError(t, f.Delete(t.Context(), id))
	f.deleting(t, id)
}

func TestDelete_RejectsUnmanagedPod(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	pod := markedPod(request("u"))
	pod.Labels = map[string]string{"app": "web"}
	f.server.Put(t, kubeapi.PodIn(namespace, pod.Name), pod)
	err := f.Delete(t.Context(), namespace+"/"+pod.Name)
	require.ErrorIs(t, err, providers.ErrPermanent)
	require.Nil(t, f.server.Pods(t)[0].DeletionTimestamp)
}

// The Pod is recreated between the read and the delete.
func TestDelete_KeepsReplacementPod(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id, err := f.Create(t.Context(), request("u"))
	require.NoError(t, err)
	swap := kubeapi.Once(kubeapi.Do(func() {
		f.server.Change(t, namespace, providers.NameFromUID("u"), func(pod *corev1.Pod) { pod.UID = "another" })
	}))
	f.server.Break(kubeapi.Only("delete", "pods", swap))
	require.NoError(t, f.Delete(t.Context(), id))
	require.Nil(t, f.server.Pods(t)[0].DeletionTimestamp)
}
