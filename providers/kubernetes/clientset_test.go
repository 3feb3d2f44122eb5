//go:build tools

package kubernetes_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/kubernetes"
)

// The clientset links every API group of Kubernetes, so this test is left to "make contract".
func TestProvider_WorksWithFakeClientset(t *testing.T) {
	t.Parallel()
	p := offlineProvider(t)
	pod := markedPod(request("u"))
	pod.UID = "1"
	client := fake.NewClientset(pod)
	kubernetes.SetClientset(p, client)
	id := namespace + "/" + pod.Name
	found, err := p.Get(t.Context(), id)
	require.NoError(t, err)
	require.Equal(t, "u", found.UID)
	require.NoError(t, p.Delete(t.Context(), id))
	_, err = client.CoreV1().Pods(namespace).Get(t.Context(), pod.Name, metav1.GetOptions{})
	require.Error(t, err)
	_, err = p.Get(t.Context(), id)
	require.ErrorIs(t, err, providers.ErrNotFound)
}
