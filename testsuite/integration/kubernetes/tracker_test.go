//go:build integration && linux

package kubernetes

import (
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/tools/cache"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/harness/kubelab"
)

// podTracker watches the managed Pods and counts a duplicate whenever two exist for one Proxy.
type podTracker struct {
	mu      sync.Mutex
	pods    map[string]map[types.UID]bool // by Proxy UID, then Pod UID
	created int
}

// trackPods watches c until the test ends, and fails the test if any Pods remain.
func trackPods(t *testing.T, c *kubelab.Cluster) *podTracker {
	t.Helper()
	s := &podTracker{pods: map[string]map[types.UID]bool{}}
	factory := informers.NewSharedInformerFactoryWithOptions(c.Admin, 0, informers.WithTweakListOptions(
		func(o *metav1.ListOptions) { o.LabelSelector = providers.MarkManaged }))
	pods := factory.Core().V1().Pods().Informer()
	_, err := pods.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc: func(o any) { s.add(o) },
		UpdateFunc: func(before, after any) {
			if uidOf(before) != uidOf(after) { // recreated while the watch was down
				s.remove(before)
				s.add(after)
			}
		},
		DeleteFunc: func(o any) { s.remove(o) },
	})
	require.NoError(t, err)
	stop := make(chan struct{})
	factory.Start(stop)
	require.True(t, cache.WaitForCacheSync(stop, pods.HasSynced))
	t.Cleanup(func() {
		close(stop)
		factory.Shutdown()
		left := s.alive()
		totals.left.Add(int64(left))
		require.Zero(t, left, "leaked Pods")
	})
	return s
}

func (s *podTracker) add(o any) {
	p, ok := o.(*corev1.Pod)
	if !ok {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	mark := p.Labels[providers.MarkUID]
	if s.pods[mark] == nil {
		s.pods[mark] = map[types.UID]bool{}
	}
	s.pods[mark][p.UID] = true
	s.created++
	if len(s.pods[mark]) > 1 {
		totals.duplicates.Add(1)
	}
}

func (s *podTracker) remove(o any) {
	if tombstone, ok := o.(cache.DeletedFinalStateUnknown); ok {
		o = tombstone.Obj
	}
	p, ok := o.(*corev1.Pod)
	if !ok {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.pods[p.Labels[providers.MarkUID]], p.UID)
}

// alive returns the current number of Pods.
func (s *podTracker) alive() (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, pods := range s.pods {
		n += len(pods)
	}
	return n
}

func (s *podTracker) totalCreated() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.created
}

func uidOf(o any) types.UID {
	if p, ok := o.(*corev1.Pod); ok {
		return p.UID
	}
	return ""
}
