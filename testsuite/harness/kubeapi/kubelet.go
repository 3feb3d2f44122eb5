package kubeapi

import (
	"encoding/json"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// This file simulates the scheduler and kubelet. Pods advance per read rather than with time, so
// tests behave the same under load.

// PodIn returns the Action that identifies a Pod.
func PodIn(namespace, name string) Action {
	return Action{Resource: "pods", Namespace: namespace, Name: name}
}

// advance counts a read and moves pod through its lifecycle. It returns nil once pod is gone.
func (s *Server) advance(pod *corev1.Pod) *corev1.Pod {
	key, ref := pod.Namespace+"/"+pod.Name, PodIn(pod.Namespace, pod.Name)
	s.reads[key]++
	switch {
	case pod.DeletionTimestamp != nil && !deletionBlocked(pod) && s.reads[key] >= readsToDelete:
		delete(s.reads, key)
		if err := s.objects.Delete(ref.gvr(), ref.Namespace, ref.Name); err != nil {
			panic(err)
		}
		return nil
	case pod.DeletionTimestamp == nil && pod.Status.Phase == corev1.PodPending && s.reads[key] >= readsToStart:
		s.start(pod)
		if err := s.objects.Update(ref.gvr(), pod, ref.Namespace); err != nil {
			panic(err)
		}
	}
	return pod
}

// LostNode names an unreachable node, whose Pods never finish terminating.
const LostNode = "lost"

func deletionBlocked(pod *corev1.Pod) bool {
	return len(pod.Finalizers) > 0 || pod.Spec.NodeName == LostNode
}

func (s *Server) start(pod *corev1.Pod) {
	pod.Status.Phase = corev1.PodRunning
	pod.Spec.NodeName = nodeOrDefault(pod.Spec.NodeName)
	if s.faults.keepPending {
		pod.Status.Phase = corev1.PodPending
		return
	}
	s.version++
	ip := fmt.Sprintf("127.244.%d.%d", s.version/250%250, 1+s.version%250)
	pod.Status.PodIP, pod.Status.PodIPs = ip, []corev1.PodIP{{IP: ip}}
	pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
}

func nodeOrDefault(name string) string {
	if name == "" {
		return "node-1"
	}
	return name
}

func (s *Server) readPod(a Action) (any, error) {
	obj, err := s.objects.Get(a.gvr(), a.Namespace, a.Name)
	if err != nil {
		return nil, err
	}
	if pod, ok := obj.(*corev1.Pod); ok {
		if pod = s.advance(pod); pod != nil {
			return pod, nil
		}
	}
	return nil, apierrors.NewNotFound(a.gvr().GroupResource(), a.Name)
}

func (s *Server) deletePod(r *http.Request, a Action) (any, error) {
	var options metav1.DeleteOptions
	if err := json.NewDecoder(r.Body).Decode(&options); err != nil {
		return nil, apierrors.NewBadRequest(err.Error())
	}
	obj, err := s.objects.Get(a.gvr(), a.Namespace, a.Name)
	if err != nil {
		return nil, err
	}
	pod, ok := obj.(*corev1.Pod)
	if !ok {
		return nil, apierrors.NewInternalError(errNotPod)
	}
	if p := options.Preconditions; p != nil && p.UID != nil && *p.UID != pod.UID {
		return nil, apierrors.NewConflict(a.gvr().GroupResource(), a.Name,
			fmt.Errorf("invalid object: Precondition failed: UID in precondition: %s, UID in object meta: %s", *p.UID, pod.UID))
	}
	if g := options.GracePeriodSeconds; g != nil && *g == 0 && len(pod.Finalizers) == 0 {
		return pod, s.objects.Delete(a.gvr(), a.Namespace, a.Name)
	}
	if pod.DeletionTimestamp == nil {
		s.reads[a.Namespace+"/"+a.Name] = 0
		grace := int64(10)
		pod.DeletionGracePeriodSeconds = &grace
		pod.DeletionTimestamp = &metav1.Time{Time: time.Now().Add(time.Duration(grace) * time.Second)}
		err = s.objects.Update(a.gvr(), pod, a.Namespace)
	}
	return pod, err
}

// Change modifies a stored Pod directly.
func (s *Server) Change(t testing.TB, namespace, name string, do func(*corev1.Pod)) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	ref := PodIn(namespace, name)
	obj, err := s.objects.Get(ref.gvr(), namespace, name)
	require.NoError(t, err)
	pod, ok := obj.(*corev1.Pod)
	require.True(t, ok)
	do(pod)
	require.NoError(t, s.objects.Update(ref.gvr(), pod, namespace))
}

// Pods returns all Pods without advancing them.
func (s *Server) Pods(t testing.TB) []corev1.Pod {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	list, err := s.objects.List(PodIn("", "").gvr(), corev1.SchemeGroupVersion.WithKind("Pod"), "")
	require.NoError(t, err)
	pods, ok := list.(*corev1.PodList)
	require.True(t, ok)
	return pods.Items
}
